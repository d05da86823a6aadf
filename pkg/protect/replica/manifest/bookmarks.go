package manifest

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Bookmark returns the full name of the bookmark that a round's snapshot has or has left, or "".
func (e *Entry) Bookmark(guid string) string {
	if i := slices.IndexFunc(e.Bookmarks, func(b zfs.Dataset) bool { return GUID(b) == guid }); i >= 0 {
		return e.Bookmarks[i].Name
	}
	return ""
}

// Bases returns all from which a stream can start, oldest first: the snapshots, and the bookmarks that have replaced one.
func (e *Entry) Bases() []zfs.Dataset {
	list := slices.Clone(e.Snapshots)
	for _, b := range e.Bookmarks {
		if e.Index(GUID(b)) < 0 && e.Bookmark(GUID(b)) == b.Name {
			list = append(list, b)
		}
	}
	zfs.SortByCreation(list)
	return list
}

// RoundBookmarks returns the bookmarks of all entries.
func (t Tree) RoundBookmarks() (list []zfs.Dataset) {
	for _, e := range t {
		list = append(list, e.Bookmarks...)
	}
	return list
}

// RoundBytes returns the space that the pool would get back with the entry's snapshots of rounds.
func (e *Entry) RoundBytes() int64 {
	var own, others, shared int64
	count := 0
	for _, s := range e.Snapshots {
		if record.IsRoundSnapshot(s.Name) && record.EndsWithVolume(s) {
			own, shared, count = own+s.Bytes("used"), shared+s.Bytes("written"), count+1
		} else {
			others, shared = others+s.Bytes("used"), 0
		}
	}
	if count > 1 { // a snapshot's used space omits shared blocks, so this is an upper bound
		own = max(own, e.Bytes("usedbysnapshots")-others)
	}
	// A reservation covers only the data that no snapshot shares (dsl_dataset_snapshot_reserve_space).
	written, reserved := e.Bytes("written"), e.Bytes("refreservation")
	return own + max(min(written+shared, e.Bytes("referenced"), reserved)-written, 0)
}
