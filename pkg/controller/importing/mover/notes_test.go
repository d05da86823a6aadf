package mover_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestTheOldSharesOptionsAreNamed(t *testing.T) {
	notes := newHost(t, volume.NFS, "sharenfs=ro=@10.0.0.0/8,root_squash").importClaim()
	if !strings.Contains(notes, "(sharenfs=ro=@10.0.0.0/8,root_squash)") || !strings.Contains(notes, "squash: none") {
		t.Error(notes)
	}
}

func TestAnUndoNamesTheSettingsThatItTakesBack(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.set(oldParent, "autobackup:offsite=false")
	h.importClaim()
	h.set(newDataset, "autobackup:offsite=true", "exec=off")
	if notes := h.do(importing.CheckUndo); !strings.Contains(notes, "autobackup:offsite=true") || !strings.Contains(notes, "exec=off") || strings.Contains(notes, "setuid") {
		t.Error(notes)
	}
}

func TestACloneKeepsTheImportedACLs(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.set(oldParent, "acltype=posix")
	if notes := h.importClaim(); !strings.Contains(notes, "its ACLs do not apply") {
		t.Error(notes)
	}
	c, err := h.Provisioner().CloneScheduled(t.Context(), provision.CloneRequest{Volume: volumeID, Snapshot: record.ImportSnapshot, As: "shop/before"})
	h.must(err)
	if value, _ := h.get(rig.Parent + "/" + c.Volume.Name).Value("acltype"); value != "posix" {
		t.Errorf("the clone has acltype=%s", value)
	}
}
