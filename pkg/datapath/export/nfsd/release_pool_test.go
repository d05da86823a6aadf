package nfsd

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestReleasePoolSparesClientsOfOtherFilesystems(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	own, mixed, other := h.client("1", "192.0.2.1:1", dir), h.client("2", "192.0.2.1:2", dir), h.client("3", "192.0.2.1:3", dir)
	statesOf := func(ctl string) string { return filepath.Join(filepath.Dir(ctl), "states") }
	inside, outside, _ := strings.Cut(h.read(statesOf(own)), "\n")
	outside = strings.ReplaceAll(outside, "00:1f", "fff:ff")
	h.write(statesOf(own), inside+"\n")
	h.write(statesOf(mixed), inside+"\n"+outside)
	h.write(statesOf(other), outside)
	if err := h.ReleasePool(t.Context(), []string{dir}); err != nil {
		t.Fatal(err)
	}
	for ctl, want := range map[string]string{own: "expire\n", mixed: "", other: ""} {
		if got := h.read(ctl); got != want {
			t.Errorf("%s received %q, want %q", ctl, got, want)
		}
	}
}
