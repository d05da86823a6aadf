package nfsd

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const forgedState = "\n- 0x00000001000000000000000002000000: { type: open, superblock: \"00:2a:2\", filename: \""

// wantNameIsText checks that a file name neither adds nor hides a state.
func wantNameIsText(t rapid.TB, name string) {
	text := strings.Replace(states, `file "q".txt`, name, 1)
	for device, want := range map[string]string{"00:1e": "/" + name, "00:1f": "/w", "00:2a": ""} {
		if got, holds := fileOn(text, device); got != want || holds != (want != "") {
			t.Fatalf("device %s: got %q, %t, want %q", device, got, holds, want)
		}
	}
}

func TestFileNamesCannotForgeStates(t *testing.T) {
	parts := rapid.SliceOfN(rapid.SampledFrom([]string{"x", "\n", `"`, `\`, " }", `, owner: "`, `superblock: "00:2a:2"`, forgedState}), 1, 6)
	rapid.Check(t, func(t *rapid.T) { wantNameIsText(t, strings.Join(parts.Draw(t, "name"), "")) })
}

func FuzzStates(f *testing.F) {
	f.Add(`x" }` + forgedState)
	f.Add("\nsuperblock: \"00:2a:\xff")
	f.Fuzz(func(t *testing.T, name string) {
		wantNameIsText(t, strings.ReplaceAll(name, "7fdf0c6bace22f7f", "unknown client id"))
	})
}
