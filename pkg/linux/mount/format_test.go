package mount

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFormatSkipsZeroingOnlyForANewExt4Disk(t *testing.T) {
	const option = "assume_storage_prezeroed"
	zeroed := Content{Blank: true, Zeroed: true}
	for name, c := range map[string]struct {
		fsType, old string
		content     Content
		overwrite   bool
		// want shows for each run of mkfs whether it has the option.
		want []bool
	}{
		"new":            {fsType: "ext4", content: zeroed, want: []bool{true}},
		"only sampled":   {fsType: "ext4", content: Content{Blank: true}, want: []bool{false}},
		"interrupted":    {fsType: "ext4", content: zeroed, overwrite: true, want: []bool{false}},
		"ext3":           {fsType: "ext3", content: zeroed, want: []bool{false}},
		"e2fsprogs 1.46": {fsType: "ext4", content: zeroed, old: "option", want: []bool{true, false, false}},
		"no checksums":   {fsType: "ext4", content: zeroed, old: "feature", want: []bool{true, false}},
	} {
		w := newFakeTools(t)
		if c.old != "" {
			w.set("unknown "+c.old, map[string]string{"option": option, "feature": "metadata_csum"}[c.old])
		}
		f := w.filesystems()
		err := f.Format(ctx, w.volume(t, mib), c.fsType, c.content, c.overwrite)
		if err == nil && c.old == "option" { // the next disk needs no retry
			err = f.Format(ctx, w.volume(t, mib), c.fsType, c.content, c.overwrite)
		}
		calls := w.calls("mkfs." + c.fsType)
		if err != nil || !slices.EqualFunc(calls, c.want, func(call string, want bool) bool { return strings.Contains(call, option) == want }) {
			t.Fatalf("%s: started %q: %v", name, calls, err)
		}
		if last := calls[len(calls)-1]; c.old == "option" && !strings.Contains(last, "lazy_journal_init -O "+ext4Features) {
			t.Errorf("%s: the retry is %q", name, last)
		}
	}
}

func TestXFSGetsASmallerLog(t *testing.T) {
	for gib, want := range map[int64]string{
		1: "", 128: "", 256: "-l size=64m", 1 << 10: "-l size=128m", 8 << 10: "-l size=1024m", 16 << 10: "", 1 << 20: "",
	} {
		args := mkfsPlan{fsType: "xfs", shape: diskShape{sizeBytes: gib << 30}}.args()
		if got := strings.Join(args[2:], " "); got != want {
			t.Errorf("%d GiB: got %q, want %q", gib, got, want)
		}
	}
}

func TestALimitOfRequestsIsNotAStripe(t *testing.T) {
	for sizes, want := range map[[2]string]bool{
		{"16384", "16384"}: false, {"131072", "0"}: false, {"16384", "1048576"}: true, {"1048576", "0"}: true,
	} {
		queue := t.TempDir()
		for i, name := range []string{"minimum_io_size", "optimal_io_size"} {
			if err := os.WriteFile(filepath.Join(queue, name), []byte(sizes[i]+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		isStriped, err := looksStriped(queue)
		if err != nil {
			t.Fatal(err)
		}
		for fsType, option := range map[string]string{"ext4": ",stride=0,stripe_width=0", "xfs": "-d noalign"} {
			args := strings.Join(mkfsPlan{fsType: fsType, shape: diskShape{looksStriped: isStriped}}.args(), " ")
			if strings.Contains(args, option) != want {
				t.Errorf("%s with the I/O sizes %v: got %q", fsType, sizes, args)
			}
		}
	}
}
