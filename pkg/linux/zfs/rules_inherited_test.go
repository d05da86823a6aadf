package zfs_test

import (
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

var inheritedRules = []rule{
	{"Inherited agrees with Get", func(w *world) {
		for _, name := range []string{
			w.parent, w.fs("plain"), w.fs("tuned", "atime=off", "readonly=on", "zoned=on", "sync=always"), w.fs("tuned/child"),
			w.fs("moved", "mountpoint=/nowhere", "canmount=off"), w.fs("moved/child"), w.fs("none", "mountpoint=none"), w.fs("none/child"),
		} {
			got, err := w.Inherited(w.Context(), name)
			w.works(err)
			equal(w, name, got, w.get(name).Inherited())
		}
		equal(w, "the child", w.get(w.at("tuned/child")).Inherited(), zfs.Inherited{Mountpoint: filepath.Join(w.dir, "tuned/child"), ReadOnly: true, Zoned: true, Sync: "always"})
		_, err := w.Inherited(w.Context(), w.at("missing"))
		w.fails(err, zfs.ErrNotExist)
	}},
	{"a visible .zfs does not count as content", func(w *world) {
		name, dir, want := w.fs("v", "snapdir=visible"), filepath.Join(w.dir, "v"), zfs.Root{UID: 7, GID: 8, Mode: 0o770}
		w.works(w.Mount(w.Context(), name, dir, true))
		w.works(w.SetRoot(w.Context(), dir, want))
		equal(w, "the root", w.rootOf(name, dir), want)
		empty, err := w.LooksEmpty(w.Context(), w.get(name))
		w.works(err)
		equal(w, "looks empty", empty, true)
	}},
	{"three copies are an invalid value for an encrypted dataset", func(w *world) {
		w.must(w.Create(w.Context(), zfs.Spec{Name: w.at("e"), Key: zfs.NewKey()}))
		w.fails(w.SetAll(w.Context(), w.at("e"), settings("copies=3")), zfs.ErrBadValue)
	}},
}
