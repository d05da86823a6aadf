// Package scripts tests the scripts in hack that a passing run never reaches.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestGuestFailuresEndWithTheOldest(t *testing.T) {
	details := strings.Repeat("    a line of the daemon's log\n", 200)
	oldestFirst := []struct{ name, text string }{
		{"passed", "PASS\nok  \t<passed>\n"},
		{"cascade", "a binary \x00 byte\n--- FAIL: <first test>\n    <its message>\n" + details + "--- FAIL: <later test>\nFAIL\n"},
		{"short", "--- FAIL: <short test>\n    <one line>\n<output of the next test>\n" + details},
		{"panic", details + "panic: <panic>\n" + details + "FAIL\n"},
		{"leftover", "PASS\npkg/zfs: left behind: <pool>\nFAIL\n"},
		{"killed", "FAIL\t<killed>\n"},
	}
	dir := t.TempDir()
	for i, log := range oldestFirst {
		path := filepath.Join(dir, log.name+".log")
		if err := os.WriteFile(path, []byte(log.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(int64(i+1), 0)); err != nil {
			t.Fatal(err)
		}
	}

	const script = "../../hack/guest-failures"
	if _, err := os.Stat(script); err != nil { // makes the script an input of Go's test cache
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), script, dir).CombinedOutput()
	got := regexp.MustCompile(`<.*>`).FindAllString(string(out), -1)
	want := []string{
		"<killed>", "<killed>", "<pool>", "<pool>", "<panic>", "<panic>",
		"<short test>", "<one line>", "<short test>", "<first test>", "<its message>", "<first test>",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the summary has %q, want %q: %v\n%s", got, want, err, out)
	}
}
