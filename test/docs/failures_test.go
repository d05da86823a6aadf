package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// A user's shell has neither errexit nor pipefail, unlike the shells of the tests that follow the manual.
var (
	quoted = regexp.MustCompile(`'[^']*'`)
	// checksItsInput matches the commands that fail on an empty or cut input, so that a pipe into them hides no failure.
	checksItsInput = regexp.MustCompile(`tarn (join|keys restore|kms rotate-secret)|^zfs receive|^kubectl .*(create|replace) -f -`)
	// destroys matches the commands that can destroy data or keys, or the evidence that an earlier command has failed.
	destroys = regexp.MustCompile(`^(rm|mv|e2fsck) |^zfs destroy|^zpool destroy|^drbdadm primary --force|^kubectl .*delete (pvc|pv|secret|job|namespace) `)
	// interrupts matches the commands that take a host or a pool out of service.
	interrupts = regexp.MustCompile(`^(ssh \S+ )?reboot|^crm_standby --update on|^tarn pool drain`)
)

// hiddenFailures returns the lines of a block that would hide a failure, or do harm after it.
func hiddenFailures(b markdown.Block) (lines []string) {
	hasPipefail, isChained := false, true
	for _, entry := range b.Entries() {
		line := strings.TrimSpace(entry.Input)
		if line == "set -o pipefail" {
			hasPipefail = true
			continue
		}
		for _, receiver := range strings.Split(quoted.ReplaceAllString(line, ""), " | ")[1:] {
			isComparedByTheReader := entry.Output != ""
			if !hasPipefail && !isComparedByTheReader && !checksItsInput.MatchString(receiver) {
				lines = append(lines, line)
			}
		}
		if (destroys.MatchString(line) || interrupts.MatchString(line)) && !isChained {
			lines = append(lines, line)
		}
		isChained = isChained && strings.HasSuffix(line, "&&")
	}
	return lines
}

func TestNoCommandBlockHidesAFailure(t *testing.T) {
	for _, d := range pages(t) {
		for _, b := range d.Blocks {
			if b.Language != "console" {
				continue
			}
			for _, line := range hiddenFailures(b) {
				t.Errorf("%s:%d: %q can follow an unnoticed failure: chain the lines with &&, or set pipefail", d.Path, b.Line, line)
			}
		}
	}
}

func TestHiddenFailuresAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"cat key | kubectl create secret generic key --from-file=/dev/stdin": 1,
		"zfs list | xargs zfs set sync=always":                               1,
		"set -o pipefail\nzfs list | xargs zfs set sync=always":              0,
		"zfs send tank@a | zfs receive copy":                                 0,
		"jq '.[] | .id' list":                                                0,
		"apt full-upgrade\nreboot":                                           1,
		"cp a b\nrm a":                                                       1,
		"cp a b\nls b &&\n  rm a":                                            1,
		"cp a b &&\n  rm a":                                                  0,
	} {
		if got := hiddenFailures(markdown.Block{Text: text}); len(got) != want {
			t.Errorf("%q: got %q, want %d lines", text, got, want)
		}
	}
}
