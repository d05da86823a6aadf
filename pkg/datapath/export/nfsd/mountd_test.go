package nfsd

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestMountdArgs(t *testing.T) {
	spellings := map[string]mountdArgs{
		"-s /a": {"/a", false}, "-s/g": {"/g", false}, "-Fgs /a": {"/a", true}, "--state-directory-path=/a": {"/a", false}, "--state /a": {"/a", false},
		"-g": {"", true}, "--manage-gids": {"", true}, "--manage": {"", true}, "-dgeneral": {}, "-H/bin/s": {}, "-F": {},
	}
	others := rapid.SliceOf(rapid.SampledFrom([]string{"-F", "-p 20048", "--port=20048", "--debug general", "-N 3", "--no-udp"}))
	seed := 0
	for text, want := range spellings {
		for range 10 {
			seed += 2
			line := strings.Join(slices.Concat(others.Example(seed), []string{text}, others.Example(seed+1)), " ")
			if got := parseMountdArgs(strings.Fields(line)); got != want {
				t.Errorf("%s: %+v, want %+v", line, got, want)
			}
		}
	}
}

func FuzzCommandLines(f *testing.F) {
	f.Add("-gs /a --state vers=4 minorversion=1")
	f.Fuzz(func(t *testing.T, line string) {
		if dir := parseMountdArgs(strings.Split(line, " ")).stateDir; !strings.Contains(line, dir) {
			t.Errorf("the state directory is %q", dir)
		}
		if parseMountOptions(strings.Split(line, " ")).version == "" {
			t.Error("the mount has no version")
		}
	})
}
