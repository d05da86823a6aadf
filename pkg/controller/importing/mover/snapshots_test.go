package mover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func (h *host) hasName(part string) bool {
	return slices.ContainsFunc(h.Pool.Names(), func(name string) bool { return strings.Contains(name, part) })
}

func (h *host) cloneSafetySnapshot(snapshot string) provision.Cloned {
	h.T.Helper()
	c, err := h.Provisioner().CloneScheduled(h.T.Context(), provision.CloneRequest{Volume: volumeID, Snapshot: snapshot})
	h.must(err)
	return c
}

func TestPrepareReplacesTheSnapshotOnlyBeforeTheMove(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.do(importing.Prepare)
	first := h.Pool.GUID(oldDataset + "@tarn-import")
	h.do(importing.Prepare)
	second := h.Pool.GUID(oldDataset + "@tarn-import")
	h.do(importing.Move)
	h.must(h.Pool.Rename(t.Context(), newDataset, oldDataset)) // the first command of an undo
	h.do(importing.Prepare)
	if third := h.Pool.GUID(oldDataset + "@tarn-import"); second == first || third != second {
		t.Errorf("the snapshots are %d, %d and %d", first, second, third)
	}
}

func TestUndoKeepsTheSnapshotsThatHaveData(t *testing.T) {
	h, scheduled := newHost(t, volume.NFS), "@"+record.ScheduledName(time.Now())
	h.must(h.Pool.TakeSnapshot(oldDataset + "@nightly"))
	h.must(h.Pool.MakeClone(oldDataset+"@nightly", oldParent+"/clone"))
	h.importClaim()
	h.write(newDataset, "new")
	h.must(h.Pool.TakeSnapshot(newDataset + scheduled))
	h.wantNotes(h.do(importing.Return), "has the data from before the import", "no longer expire")
	if !h.exists(oldDataset+"@nightly") || !h.exists(oldDataset+scheduled) || !h.hasName("@before-tarn.") || h.read(oldDataset) != "new" {
		t.Errorf("the pool has %q", h.Pool.Names())
	}
}

func TestFinishKeepsTheSnapshotOfADeletedVolume(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.importClaim()
	h.DeleteAll(newName)
	h.wantNotes(h.do(importing.Finish), "is in the trash")
	h.WantTrash(newName)
	if !h.hasName("@tarn-import") {
		t.Error("the safety snapshot is gone")
	}
}

func TestACloneOfTheSafetySnapshotBlocksNothing(t *testing.T) {
	for name, end := range map[string]func(h *host){
		"undo":   func(h *host) { h.do(importing.Return) },
		"finish": func(h *host) { h.do(importing.Finish) },
		"trash": func(h *host) {
			h.DeleteAll(newName)
			h.Restore(newName)
			h.do(importing.Finish)
			h.DeleteAll(newName)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, protocol string) {
				h := newHost(t, protocol)
				h.importClaim()
				h.write(newDataset, "new")
				c := h.cloneSafetySnapshot("tarn-import")
				if again := h.cloneSafetySnapshot(newDataset + "@tarn-import"); !again.Existed || again.Volume.ID != c.Volume.ID {
					t.Errorf("a retry returns %+v", again)
				}
				end(h)
				h.WantData(c.Volume.Name, protocol, "old")
				if h.hasName("@tarn-import") || h.Property(rig.Parent+"/"+c.Volume.Name, volume.PropImport) != "" {
					t.Errorf("the import has left a trace in %q", h.Pool.Names())
				}
			})
		})
	}
}

func TestACloneOfTheSafetySnapshotKeepsTheAdministratorsKey(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.must(h.Pool.Encrypt(oldDataset))
	h.importClaim()
	c := h.cloneSafetySnapshot("tarn-import")
	if origin := h.Property(rig.Parent+"/"+c.Volume.Name, "origin"); origin != newDataset+"@tarn-import" {
		t.Errorf("the clone has the origin %q, and so lacks the key", origin)
	}
	h.wantRefusal(importing.Return, "delete it first")
	h.do(importing.Finish)
	h.WantData(c.Volume.Name, volume.NFS, "old")
	h.DeleteAll(c.Volume.Name, newName)
	h.WantEmpty()
}
