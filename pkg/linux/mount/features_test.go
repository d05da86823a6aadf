package mount

import (
	"strings"
	"testing"
)

func TestFormatDisablesOnlyXFSFeaturesThatMkfsKnows(t *testing.T) {
	for usage, want := range map[string]string{
		"[-m crc=0|1]": "",
		"[-m crc=0|1,rmapbt=0|1] [-i sparse=0|1,nrext64=0|1]":                         "-m rmapbt=0 -i nrext64=0 ",
		"[-m rmapbt=0|1,\nmetadir=0|1] [-i nrext64=0|1,exchange=0|1] [-n parent=0|1]": "-m rmapbt=0 -m metadir=0 -i nrext64=0 -i exchange=0 -n parent=0 ",
	} {
		w := newFakeTools(t)
		w.set("usage", usage)
		device := w.volume(t, mib)
		err := w.filesystems().probeAndFormat(ctx, device, "xfs")
		if got := w.calls("mkfs.xfs"); err != nil || len(got) != 1 || got[0] != "mkfs.xfs -q -K "+want+"-- "+device {
			t.Errorf("%s: started %q: %v", usage, got, err)
		}
	}
}

func TestFormatUsesTheDefaultsOfAnOldMke2fs(t *testing.T) {
	w := newFakeTools(t)
	w.set("unknown feature", "metadata_csum")
	err := w.filesystems().probeAndFormat(ctx, w.volume(t, mib), "ext4")
	if got := w.calls("mkfs.ext4"); err != nil || len(got) != 2 || strings.Contains(got[1], " -O ") || strings.Contains(got[1], "lazy_journal_init") {
		t.Errorf("started %q: %v", got, err)
	}
}
