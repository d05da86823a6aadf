package rig

import (
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DiscardDamaged removes the deleted volume "v" from the trash, where a damaged request puts it.
func (e *Env) DiscardDamaged(property string) {
	e.T.Helper()
	if property == "tarn:request" {
		Must(e.T, e.Trash().Discard(e.T.Context(), e.Trashed("v")))
	}
}

// PutInTrash creates and deletes a volume with the given amount of data.
func (e *Env) PutInTrash(name string, bytes int64) {
	e.T.Helper()
	v := e.MustCreate(KeptFor7d(Sized(Request(name, volume.NFS), bytes+GiB, 0)))
	Must(e.T, errors.Join(e.Pool.Write(Parent+"/"+name, bytes), e.Delete(e.T.Context(), v.ID)))
}

// Trashed returns the trash entry of a deleted volume.
func (e *Env) Trashed(name string) report.TrashEntry {
	e.T.Helper()
	entry, err := e.Trash().List(e.T.Context()).Find(name)
	Must(e.T, err)
	return entry
}

// Restore restores a volume from the trash.
func (e *Env) Restore(name string) trash.Restored {
	e.T.Helper()
	r, err := e.Trash().Restore(e.T.Context(), e.Trashed(name))
	Must(e.T, err)
	return r
}

// WantTrash checks the trash after a reconcile.
func (e *Env) WantTrash(want ...string) {
	e.T.Helper()
	Must(e.T, e.Reconcile(e.T.Context()))
	var got []string
	for _, entry := range e.Trash().List(e.T.Context()).Entries {
		got = append(got, strings.TrimPrefix(entry.ID, "tank/"))
	}
	if n := e.Reconciler().Last().Pools[0].Trash.Volumes; !slices.Equal(got, want) || n != len(want) {
		e.T.Fatalf("the trash has %q and reports %d volumes, want %q", got, n, want)
	}
}
