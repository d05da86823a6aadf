package main

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

func parse(line string) (config, error) {
	return parseFlags(flag.NewFlagSet("bench", flag.ContinueOnError), strings.Fields(line))
}

func TestFlags(t *testing.T) {
	for line, want := range map[string]string{"": "build/bench.json", "-compare dir": "build/compare.json", "-compare dir -out x": "x"} {
		if c, err := parse(line); err != nil || c.out != want {
			t.Errorf("%q writes %q, want %q: %v", line, c.out, want, err)
		}
	}
	if c, err := parse("-rows calls"); err != nil || !slices.Contains(c.rows, "expand") || slices.Contains(c.rows, "reboot") {
		t.Errorf("calls selects %v: %v", c.rows, err)
	}
	if c, err := parse("-rows idle"); err != nil || !slices.Contains(c.rows, "foreign") || !slices.Contains(c.rows, "idle-minute") {
		t.Errorf("idle selects %v: %v", c.rows, err)
	}
	for _, line := range []string{"-rows stag", "-rows create,", "-protocols smb", "-callers 0", "-volumes x", "-calls 0", "-lives 0", "-reboots 0", "-restarts 0", "-idle-minutes 0"} {
		if _, err := parse(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}
