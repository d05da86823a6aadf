package zfs_test

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// history returns the names that History lists, without the parent.
func (w *world) history(dataset string) string {
	w.Helper()
	list, err := w.History(w.Context(), dataset)
	w.works(err)
	var names []string
	for _, d := range list {
		names = append(names, strings.TrimPrefix(d.Name, w.parent+"/"))
	}
	return strings.Join(names, ",")
}

var rollbackRules = []rule{
	{"rollback needs newer snapshots and bookmarks to be destroyed", func(w *world) {
		ctx, fs := w.Context(), w.fs("v", "tarn:name=x")
		w.snap("v@z first")
		w.must(w.admin.Write(fs, 1<<20))
		w.snap("v@b")
		w.snap("v@a")
		w.must(w.admin.Bookmark(fs+"@z first", "same"), w.admin.Bookmark(fs+"@b", "later"))
		equal(w, "the history", w.history(fs), "v,v#same,v@z first,v#later,v@b,v@a")
		written, err := w.WrittenSince(ctx, fs+"@z first")
		w.works(err)
		equal(w, "about 1 MiB is written", written >= 1<<20 && written < 2<<20, true)
		w.fails(w.Rollback(ctx, fs+"@z first"), zfs.ErrNotNewest)

		release, err := w.admin.HoldSnapshot(fs + "@a")
		w.must(err)
		w.fails(w.DestroySnapshots(ctx, fs, []string{"b", "a"}), zfs.ErrBusy)
		w.get(fs + "@b")
		release()
		w.works(w.DestroySnapshots(ctx, fs, []string{"b", "gone", "a"}))
		w.fails(w.Rollback(ctx, fs+"@z first"), zfs.ErrNotNewest)
		w.works(w.DestroyBookmark(ctx, fs, "later"))
		w.works(w.Rollback(ctx, fs+"@z first"))
		equal(w, "the history", w.history(fs), "v,v#same,v@z first")
		equal(w, "the data is gone", w.get(fs).Bytes("referenced") < 1<<20, true)

		w.fails(w.Rollback(ctx, fs+"@b"), zfs.ErrNotExist)
		_, err = w.WrittenSince(ctx, fs+"@b")
		w.fails(err, zfs.ErrNotExist)
	}},
	{"rollback shrinks a zvol and a reservation of the same size", func(w *world) {
		ctx, z := w.Context(), w.zvol("z", 16<<20)
		w.snap("z@s")
		w.retryWhile(func() error {
			return w.SetAll(ctx, z, settings("volsize=33554432", "refreservation=33554432", "tarn:later=x"))
		}, zfs.ErrBusy)
		w.must(w.admin.Write(z, 1<<20))
		list, err := w.History(ctx, z)
		w.works(err)
		blank, err := w.BlankBytes(ctx, w.get(z))
		w.works(err)
		equal(w, "the snapshot's volsize", list[1].Bytes("volsize"), 16<<20)
		equal(w, "the snapshot's logicalreferenced", list[1].Bytes("logicalreferenced"), blank)
		w.works(w.Rollback(ctx, z+"@s"))
		d := w.get(z)
		later, _ := d.Own("tarn:later")
		equal(w, "volsize", d.Bytes("volsize"), 16<<20)
		equal(w, "refreservation", d.Bytes("refreservation"), 16<<20)
		equal(w, "tarn:later", later, "x")
	}},
	{"rollback needs room for the reservation", func(w *world) {
		ctx, thick := w.Context(), w.fs("thick", "refreservation=8388608")
		w.snap("thick@s")
		w.must(w.admin.Write(thick, 4<<20), w.admin.Put(w.parent, "quota", "10485760"))
		w.fails(w.Rollback(ctx, thick+"@s"), zfs.ErrNoSpace)
		w.must(w.admin.Put(w.parent, "quota", "14680064"))
		w.works(w.Rollback(ctx, thick+"@s"))
		equal(w, "refreservation", w.get(thick).Bytes("refreservation"), 8<<20)
	}},
}
