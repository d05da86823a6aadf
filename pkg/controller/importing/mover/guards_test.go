package mover_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A guard refuses a step after a change to the host or to the request.
type guard struct {
	name, protocol string
	change         func(h *host)
	step           importing.Step
	refusal        string
}

func checkGuards(t *testing.T, before []importing.Step, guards []guard) {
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
		}, importing.Prepare, "is missing"},
		{"dataset of no driver", volume.NFS, func(h *host) {
			h.must(h.Pool.Make(oldParent + "/photos"))
			h.request.Source.Name = "photos"
		}, importing.Prepare, "not named pvc-UUID"},
		{"parent outside importFrom", volume.NFS, func(h *host) { h.parents, h.request.Source.Parent = nil, oldParent }, importing.Prepare, "is missing"},
		{"another parent than the claim's", volume.NFS, func(h *host) { h.request.Source.Parent = "tank/openebs" }, importing.Prepare, "is missing"},
		{"copy with another GUID", volume.NFS, func(h *host) { h.request.GUID = "1" }, importing.Prepare, "is missing"},
		{"copy in importFrom", volume.NFS, func(h *host) {
			h.must(h.Pool.Make("tank/copy/" + oldName))
			h.parents = append(h.parents, "tank/copy")
		}, importing.Prepare, "keep only the parent of the live data"},
		{"invalid journal", volume.NFS, func(h *host) { h.set(oldDataset, volume.PropImport+"={}") }, importing.Prepare, "is invalid"},
		{"wrong type", volume.NFS, func(h *host) { h.request.Source.IsDisk = true }, importing.CheckImport, "contradicts"},
		{"share of another dataset", volume.NFS, func(h *host) { h.request.Source.Share = "/elsewhere" }, importing.CheckImport, "has the mountpoint"},
		{"read-only parent", volume.NFS, func(h *host) { h.set(oldParent, "readonly=on") }, importing.CheckImport, "read-only"},
		{"more data than the claim's size", volume.NFS, func(h *host) {
			h.set(oldDataset, "quota=none")
			h.must(h.Pool.Write(oldDataset, 2*claimBytes))
		}, importing.CheckImport, "more than its claim's size"},
		{"no room for the snapshot", volume.NFS, func(h *host) {
			h.set(oldDataset, "refreservation=32M")
			h.must(h.Pool.Write(oldDataset, 30*rig.MiB))
			h.set(oldParent, "quota=40M")
		}, importing.Prepare, "can spare only"},
		{"no room below the new parent", volume.NFS, func(h *host) { h.set(rig.Parent, "quota=1M") }, importing.CheckImport, "has no room"},
		{"move without a snapshot", volume.NFS, func(*host) {}, importing.Move, "has undone the import"},
		{"finish before the move", volume.NFS, func(*host) {}, importing.Finish, "still below its old parent"},
		{"zvol without a target", volume.ISCSI, (*host).emptyTarget, importing.CheckImport, "no target serves"},
	})
}

func TestGuardsOfAMove(t *testing.T) {
	checkGuards(t, []importing.Step{importing.CheckImport, importing.Prepare}, []guard{
		{"open file", volume.NFS, func(h *host) { h.users = []string{"tar"} }, importing.Move, "the storage host is using"},
		{"NFS client", volume.NFS, func(h *host) { h.nfs.inUse = errors.New("a client has a file open") }, importing.Move, "a client has a file open"},
		{"mount of a pod", volume.NFS, func(h *host) {
			h.must(h.Pool.UnmountByHand(oldDataset), h.Pool.MountByHand(oldDataset, h.Dir("pod")))
		}, importing.Move, "wait until its pod is gone"},
		{"export by hand", volume.NFS, func(h *host) {
			h.must(os.WriteFile(h.Dir("exports"), []byte(h.Dir(oldDataset)+"/sub 192.0.2.5(rw)\n"), 0o600))
		}, importing.Move, "remove that line"},
		{"finish of a prepared import", volume.NFS, func(*host) {}, importing.Finish, "still below its old parent"},
		{"session", volume.ISCSI, func(h *host) { h.Configfs.Login(oldTarget, oldNode, "", "") }, importing.Move, "still logged in"},
		{"holder of the device", volume.ISCSI, func(h *host) { h.deviceUsers = []string{"the device dm-0"} }, importing.Move, "dm-0"},
		{"target of another claim", volume.ISCSI, func(h *host) { h.request.Source.Share += "2" }, importing.Move, "does not name that target"},
		{"target with another zvol", volume.ISCSI, func(h *host) {
			h.emptyTarget()
			h.makeZvol(oldParent + "/earlier")
			h.serve(oldParent + "/earlier")
			h.request.IsHostChosen, h.request.IsBlock, h.request.Source.Share = true, true, strings.ToUpper(oldTarget)
		}, importing.Move, "serves /dev/zvol/tank/k8s/earlier instead"},
		{"raw disk with large sectors", volume.ISCSI, func(h *host) {
			h.configfs, h.request.IsBlock = largeSectors{h.configfs}, true
		}, importing.Move, "sectors of 4096 bytes"},
	})
}

func TestGuardsOfAnUndo(t *testing.T) {
	checkGuards(t, []importing.Step{importing.CheckImport, importing.Prepare, importing.Move}, []guard{
		{"another cluster", volume.NFS, func(h *host) { h.request.Cluster = "staging" }, importing.Return, "belongs to the cluster production"},
		{"publication", volume.NFS, (*host).publish, importing.Return, "still published"},
		{"open file", volume.NFS, func(h *host) { h.users = []string{"tar"} }, importing.Return, "the storage host is using"},
		{"VolumeSnapshot", volume.NFS, func(h *host) { h.MustSnapshot("s", volumeID) }, importing.Return, "a VolumeSnapshot depends"},
		{"clone", volume.NFS, func(h *host) {
			h.MustCreate(rig.From(rig.Request("clone", volume.NFS), rig.OfVolume(volumeID)))
		}, importing.Return, "depends on the volume: save any data"},
		{"running copy", volume.NFS, func(h *host) { h.must(h.Pool.TakeSnapshot(newDataset + "@.copy." + rig.StrayUUID)) }, importing.Return, "is being copied"},
		{"unfinished rollback", volume.ISCSI, func(h *host) { h.set(newDataset, volume.PropRollback+`={"sizeBytes":134217728}`) }, importing.Return, "is unfinished"},
		{"name taken", volume.NFS, func(h *host) { h.must(h.Pool.Make(oldDataset)) }, importing.Return, "has taken the name"},
		{"parent outside importFrom", volume.NFS, func(h *host) { h.parents = nil }, importing.Return, "does not admit"},
		{"volume in the trash", volume.NFS, func(h *host) { h.DeleteAll(newName) }, importing.Return, "deleted or rebound"},
		{"finished import", volume.NFS, func(h *host) { h.do(importing.Finish) }, importing.Return, "is finished"},
		{"migrated pool", volume.NFS, func(h *host) {
			ctx := h.T.Context()
			h.must(h.Pool.Rename(ctx, newDataset, "tank/first"), h.Pool.Replicate("tank/first", newDataset, ""))
		}, importing.Return, "another ZFS pool"},
		{"target with another disk", volume.ISCSI, func(h *host) {
			h.makeZvol(oldParent + "/next")
			h.serve(oldParent + "/next")
		}, importing.Return, "now serves another disk"},
	})
}

// A copy has the journal of its source, which would restore the source's properties, and rename the copy to the source's name.
func TestACopyIgnoresItsJournal(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.do(importing.Prepare)
	h.must(h.Pool.Make("tank/copy"), h.Pool.Replicate(oldDataset, "tank/copy/"+oldName, ""))
	h.parents, h.request.GUID, h.request.Source.Share = []string{"tank/copy"}, "", ""
	h.wantRefusal(importing.Move, "has undone the import")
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
	h.wantNotes(h.do(importing.Finish), "so it stays")
	if disks, _ := h.Configfs.Try(oldTarget, oldNode, "", ""); disks["lun_0"].Device != zvoldev.Link(oldParent+"/next") {
		t.Errorf("the node has %+v", disks)
	}
}
