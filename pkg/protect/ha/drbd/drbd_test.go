package drbd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

func TestParseReadsEveryField(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	for range 200 {
		want, text := make(Resource, 1+random.IntN(12)), "version: 8.4.11 (api:1/proto:86-101)\n"
		for minor := range want {
			if random.IntN(4) == 0 {
				want[minor].Disk, text = Down, text+pick("\n", fmt.Sprintf("%2d: cs:Unconfigured\n", minor))
				continue
			}
			v := Volume{
				pick("Connected", "SyncTarget", "StandAlone"), pick(primary, "Secondary"), pick(primary, "Unknown"), pick(UpToDate, Diskless),
				pick(Outdated, "DUnknown"), pick("C", "A", ""), random.IntN(2) == 0, random.Int64N(1<<40) << 10,
			}
			want[minor] = v
			text += fmt.Sprintf("%2d: cs:%s ro:%s/%s ds:%s/%s %1s %s---n-\n    ns:0 wo:f oos:%d\n", minor, v.Connection, v.Role, v.PeerRole, v.Disk, v.PeerDisk,
				v.Protocol, map[bool]string{true: "s", false: "r"}[v.Suspended], v.OutOfSyncBytes>>10) + pick("", "\t[>....] sync'ed:  0.4% (3060/3068)M\n")
		}
		text += "40: " + fakeha.Active + "\n oos:0\n" // another resource
		if got, err := Parse(text, len(want)); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s\ngot %v, %v", text, got, err)
		}
	}
}

func TestOneStaleVolumeEndsRedundancy(t *testing.T) {
	for text, want := range map[string]bool{
		fakeha.Proc(fakeha.Active): true, fakeha.Proc(fakeha.Active, fakeha.SyncSource): false, fakeha.Proc(fakeha.Alone): false, "": false,
	} {
		if r, err := Parse(text, 2); err != nil || r.IsRedundant() != want {
			t.Errorf("%s: %v, %v", text, r, err)
		}
	}
}

func TestReadWithoutTheKernelsModule(t *testing.T) {
	if r, err := Read(fstest.MapFS{}, 1); err != nil || r.Disk() != Down {
		t.Errorf("without a module: %v, %v", r, err)
	}
	if _, err := Read(fstest.MapFS{"proc/drbd": {Data: []byte("version: 9.2.12 (api:2)\n")}}, 1); err == nil || !strings.Contains(err.Error(), "drbd-dkms") {
		t.Errorf("with DRBD 9: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(fakeha.Proc(fakeha.Active, fakeha.SplitBrain))
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := Parse(text, 2); err == nil && (len(r) != 2 || r.OutOfSyncBytes() < 0) {
			t.Errorf("got %v", r)
		}
	})
}
