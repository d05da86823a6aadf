package mover_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/takeover"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A guard refuses a step after a change to the host or to the request.
type guard struct {
	name, protocol string
	change         func(h *host)
	step           takeover.Step
	refusal        string
}

func checkGuards(t *testing.T, before []takeover.Step, guards []guard) {
	for _, g := range guards {
		t.Run(g.name, func(t *testing.T) {
			h := newHost(t, g.protocol)
			h.do(before...)
			g.change(h)
			h.wantRefusal(g.step, g.refusal)
		})
	}
}

func TestGuardsOfTheFirstCheck(t *testing.T) {
	checkGuards(t, nil, []guard{
		{"own volume in importFrom", volume.NFS, func(h *host) {
			h.MustCreate(rig.Request(oldName, volume.NFS))
			h.parents = []string{rig.Parent}
		}, takeover.Prepare, "is missing"},
		{"dataset of no driver", volume.NFS, func(h *host) {
			h.must(h.Pool.Make(oldParent + "/photos"))
			h.request.Source.Name = "photos"
		}, takeover.Prepare, "not named pvc-UUID"},
		{"parent outside importFrom", volume.NFS, func(h *host) { h.parents, h.request.Source.Parent = nil, oldParent }, takeover.Prepare, "is missing"},
		{"another parent than the claim's", volume.NFS, func(h *host) { h.request.Source.Parent = "tank/openebs" }, takeover.Prepare, "is missing"},
		{"copy with another GUID", volume.NFS, func(h *host) { h.request.GUID = "1" }, takeover.Prepare, "is missing"},
		{"copy in importFrom", volume.NFS, func(h *host) {
			h.must(h.Pool.Make("tank/copy/" + oldName))
			h.parents = append(h.parents, "tank/copy")
		}, takeover.Prepare, "keep only the parent of the live data"},
		{"invalid journal", volume.NFS, func(h *host) { h.set(oldDataset, volume.PropImport+"={}") }, takeover.Prepare, "is invalid"},
		{"wrong type", volume.NFS, func(h *host) { h.request.Source.IsDisk = true }, takeover.CheckImport, "contradicts"},
		{"share of another dataset", volume.NFS, func(h *host) { h.request.Source.Share = "/elsewhere" }, takeover.CheckImport, "has the mountpoint"},
		{"read-only parent", volume.NFS, func(h *host) { h.set(oldParent, "readonly=on") }, takeover.CheckImport, "read-only"},
		{"more data than the claim's size", volume.NFS, func(h *host) {
			h.set(oldDataset, "quota=none")
			h.must(h.Pool.Write(oldDataset, 2*claimBytes))
		}, takeover.CheckImport, "more than its claim's size"},
		{"no room for the snapshot", volume.NFS, func(h *host) {
			h.set(oldDataset, "refreservation=32M")
			h.must(h.Pool.Write(oldDataset, 30*rig.MiB))
			h.set(oldParent, "quota=40M")
		}, takeover.Prepare, "can spare only"},
		{"no room below the new parent", volume.NFS, func(h *host) { h.set(rig.Parent, "quota=1M") }, takeover.CheckImport, "has no room"},
		{"move without a snapshot", volume.NFS, func(*host) {}, takeover.Move, "has undone the import"},
		{"finish before the move", volume.NFS, func(*host) {}, takeover.Finish, "still below its old parent"},
		{"zvol without a target", volume.ISCSI, (*host).emptyTarget, takeover.CheckImport, "no target serves"},
	})
}

func TestGuardsOfAMove(t *testing.T) {
	checkGuards(t, []takeover.Step{takeover.CheckImport, takeover.Prepare}, []guard{
		{"open file", volume.NFS, func(h *host) { h.users = []string{"tar"} }, takeover.Move, "the storage host is using"},
		{"NFS client", volume.NFS, func(h *host) { h.nfs.inUse = errors.New("a client has a file open") }, takeover.Move, "a client has a file open"},
		{"mount of a pod", volume.NFS, func(h *host) {
			h.must(h.Pool.UnmountByHand(oldDataset), h.Pool.MountByHand(oldDataset, h.Dir("pod")))
		}, takeover.Move, "wait until its pod is gone"},
		{"export by hand", volume.NFS, func(h *host) {
			h.must(os.WriteFile(h.Dir("exports"), []byte(h.Dir(oldDataset)+"/sub 192.0.2.5(rw)\n"), 0o600))
		}, takeover.Move, "remove that line"},
		{"finish of a prepared import", volume.NFS, func(*host) {}, takeover.Finish, "still below its old parent"},
		{"session", volume.ISCSI, func(h *host) { h.Configfs.Login(oldTarget, oldNode, "", "") }, takeover.Move, "still logged in"},
		{"holder of the device", volume.ISCSI, func(h *host) { h.deviceUsers = []string{"the device dm-0"} }, takeover.Move, "dm-0"},
		{"target of another claim", volume.ISCSI, func(h *host) { h.request.Source.Share += "2" }, takeover.Move, "does not name that target"},
		{"target with another zvol", volume.ISCSI, func(h *host) {
			h.emptyTarget()
			h.makeZvol(oldParent + "/earlier")
			h.serve(oldParent + "/earlier")
			h.request.IsHostChosen, h.request.IsBlock, h.request.Source.Share = true, true, strings.ToUpper(oldTarget)
		}, takeover.Move, "serves /dev/zvol/tank/k8s/earlier instead"},
		{"raw disk with large sectors", volume.ISCSI, func(h *host) {
			h.configfs, h.request.IsBlock = largeSectors{h.configfs}, true
		}, takeover.Move, "sectors of 4096 bytes"},
	})
}

func TestGuardsOfAnUndo(t *testing.T) {
	checkGuards(t, []takeover.Step{takeover.CheckImport, takeover.Prepare, takeover.Move}, []guard{
		{"another cluster", volume.NFS, func(h *host) { h.request.Cluster = "staging" }, takeover.Return, "belongs to the cluster production"},
		{"publication", volume.NFS, (*host).publish, takeover.Return, "still published"},
		{"open file", volume.NFS, func(h *host) { h.users = []string{"tar"} }, takeover.Return, "the storage host is using"},
		{"VolumeSnapshot", volume.NFS, func(h *host) { h.MustSnapshot("s", volumeID) }, takeover.Return, "a VolumeSnapshot depends"},
		{"clone", volume.NFS, func(h *host) {
			h.MustCreate(rig.From(rig.Request("clone", volume.NFS), rig.OfVolume(volumeID)))
		}, takeover.Return, "depends on the volume: delete it first"},
		{"running copy", volume.NFS, func(h *host) { h.must(h.Pool.TakeSnapshot(newDataset + "@.copy." + rig.StrayUUID)) }, takeover.Return, "is being copied"},
		{"unfinished rollback", volume.ISCSI, func(h *host) { h.set(newDataset, volume.PropRollback+`={"sizeBytes":134217728}`) }, takeover.Return, "is unfinished"},
		{"name taken", volume.NFS, func(h *host) { h.must(h.Pool.Make(oldDataset)) }, takeover.Return, "has taken the name"},
		{"parent outside importFrom", volume.NFS, func(h *host) { h.parents = nil }, takeover.Return, "does not admit"},
		{"volume in the trash", volume.NFS, func(h *host) { h.DeleteAll(newName) }, takeover.Return, "deleted or rebound"},
		{"finished import", volume.NFS, func(h *host) { h.do(takeover.Finish) }, takeover.Return, "is finished"},
		{"migrated pool", volume.NFS, func(h *host) {
			ctx := h.T.Context()
			h.must(h.Pool.Rename(ctx, newDataset, "tank/first"), h.Pool.Replicate("tank/first", newDataset, ""))
		}, takeover.Return, "another ZFS pool"},
		{"target with another disk", volume.ISCSI, func(h *host) {
			h.makeZvol(oldParent + "/next")
			h.serve(oldParent + "/next")
		}, takeover.Return, "now serves another disk"},
	})
}

// A copy has the journal of its source, which would restore the source's properties, and rename the copy to the source's name.
func TestACopyIgnoresItsJournal(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.do(takeover.Prepare)
	h.must(h.Pool.Make("tank/copy"), h.Pool.Replicate(oldDataset, "tank/copy/"+oldName, ""))
	h.parents, h.request.GUID, h.request.Source.Share = []string{"tank/copy"}, "", ""
	h.wantRefusal(takeover.Move, "has undone the import")
}

func TestAZvolWithoutATargetNeedsTheHostsName(t *testing.T) {
	h := newHost(t, volume.ISCSI)
	h.emptyTarget()
	h.request.IsHostChosen = true
	h.importClaim()
}

func TestFinishKeepsATargetThatServesAnotherDisk(t *testing.T) {
	h := newHost(t, volume.ISCSI)
	h.importClaim()
	h.makeZvol(oldParent + "/next")
	h.serve(oldParent + "/next")
	h.wantNotes(h.do(takeover.Finish), "so it stays")
	if disks, _ := h.Configfs.Try(oldTarget, oldNode, "", ""); disks["lun_0"].Device != zvoldev.Link(oldParent+"/next") {
		t.Errorf("the node has %+v", disks)
	}
}
