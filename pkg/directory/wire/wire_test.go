package wire

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/directory"
)

func marshal(t testing.TB, r directory.Report) []byte {
	assignment, err := Encode(r)
	if err != nil {
		t.Fatal(err)
	}
	data, err := proto.Marshal(assignment)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestReportsSurviveEncoding(t *testing.T) {
	addresses := rapid.SampledFrom([]string{"192.0.2.1:2049", "[2001:db8::1]:3260", "nas.example:65535"})
	reports := rapid.Custom(func(t *rapid.T) directory.Report {
		want := directory.Report{
			Key:       directory.Key{Pool: rapid.StringN(1, 20, -1).Draw(t, "pool"), Protocol: "nfs"},
			State:     directory.Exported,
			Addresses: rapid.SliceOfDistinct(addresses, rapid.ID).Draw(t, "addresses"),
			GUID:      rapid.String().Draw(t, "guid"),
			Import:    rapid.String().Draw(t, "import"),
			HostID:    rapid.String().Draw(t, "hostid"),
			Host:      rapid.String().Draw(t, "host"),
			Identity:  rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "identity"),
		}
		want.Replaces = rapid.SliceOf(rapid.StringMatching(`[a-z]+/[0-9]+`)).Draw(t, "replaces")
		want.HasFailover = rapid.Bool().Draw(t, "failover")
		want.IsLeaving = rapid.Bool().Draw(t, "leaving")
		if want.GUIDs = rapid.SliceOf(rapid.StringMatching(`[0-9]+`)).Draw(t, "guids"); len(want.GUIDs) > 0 {
			want.Generation, want.Term, want.Successor = uint64(rapid.Uint32().Draw(t, "generation")), uint64(rapid.Uint32().Draw(t, "term")), want.GUIDs[0]
		}
		if len(want.Addresses) > 0 {
			want.State = rapid.SampledFrom([]directory.State{directory.Online, directory.Degraded, directory.Draining}).Draw(t, "state")
		}
		return want
	})
	for seed := range 200 {
		want := reports.Example(seed)
		got, err := Decode(marshal(t, want))
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Fatal(err, diff)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte{0xff})
	f.Add([]byte{})
	f.Add(marshal(f, directory.Report{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: directory.Online, Addresses: []string{"192.0.2.1:2049"}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if report, err := Decode(data); err == nil {
			marshal(t, report)
		}
	})
}
