package nfsd

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestParseHandleRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := map[handleRequest]bool{}
		var raw strings.Builder
		for _, kind := range rapid.SliceOf(rapid.IntRange(0, 7)).Draw(t, "types") {
			r := handleRequest{
				client: rapid.StringMatching(`[$*0-9a-f:.,]+`).Draw(t, "client"),
				fsid:   rapid.StringMatching(`\\x[0-9a-f]{32}`).Draw(t, "fsid"),
			}
			fmt.Fprintln(&raw, r.client, kind, r.fsid)
			if kind == 6 {
				want[r] = true
			}
		}
		if got := parseHandleRequests(raw.String()); !maps.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func FuzzParseHandleRequests(f *testing.F) {
	f.Add("192.0.2.1 6 \\x0123456789abcdef0000000000000000\n* 1 \\x00000000\n")
	f.Fuzz(func(t *testing.T, raw string) {
		for r := range parseHandleRequests(raw) {
			if r.client == "" || r.fsid == "" || strings.ContainsAny(r.client+r.fsid, " \n") {
				t.Fatalf("%q would shift the fields of an answer", r)
			}
		}
	})
}

func TestHandlesHaveTheIDOfTheirClient(t *testing.T) {
	const id = "c1e2b12e001dacc00000000000000000"
	table := etab{"/served": {"192.0.2.1": options{}.withFilesystemID(id), "192.0.2.2": options{}.withFilesystemID(strings.Repeat("f", 32))}}
	for dir, want := range map[string]string{"/proc": `\x` + id, t.TempDir(): ""} {
		if got, err := table.handleIDs("/served", dir, "192.0.2.1"); strings.Join(got, " ") != want || err != nil {
			t.Errorf("%s has the ID %q, %v, want %q", dir, got, err, want)
		}
	}
}
