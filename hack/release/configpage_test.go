package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestConfigPage(t *testing.T) {
	t.Chdir("../..")
	samples, err := filepath.Glob(allSamples)
	if err != nil {
		t.Fatal(err)
	}
	page, err := configPage(testVersion, time.Unix(0, 0))
	if err != nil {
		t.Fatal(err)
	}
	groff := exec.Command("groff", "-man", "-ww", "-Tascii", "-P-cbou", "-rLL=1000n")
	groff.Stdin = strings.NewReader(string(page))
	out, err := groff.CombinedOutput()
	text := strings.Join(strings.Fields(string(out)), " ")
	if err != nil || strings.Contains(text, "troff:") {
		t.Fatalf("%v: %s", err, out)
	}
	for _, want := range []string{
		"operationTimeout The timeout of a call that changes a pool or kernel state: 1s to 1h. Default: 2m ",
		"pools[].name The name used in volume IDs", "Example: tank pools[].parent", "Default: 3260 pools[].nvmePort",
		`Default: "" ephemeral.defaultBytes`, "Example: {topology.tarn-csi.github.io/zone: z1} ", "Example: /host ",
		"hosts[].failover.witness The third vote.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	for _, file := range samples {
		for _, key := range regexp.MustCompile(`(?m)^[ -]*(\w+):`).FindAllStringSubmatch(mustRead(t, file), -1) {
			if !regexp.MustCompile(`(?m)^\.B (\S+\.)?` + key[1] + `$`).Match(page) {
				t.Errorf("the page lacks the key %s of %s", key[1], file)
			}
		}
	}
}
