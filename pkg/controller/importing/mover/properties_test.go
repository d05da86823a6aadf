package mover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// unusual has a value other than the default for most properties that a parent passes on.
var unusual = strings.Fields(`checksum=sha256 compression=zstd copies=2 dedup=on logbias=throughput primarycache=metadata
	secondarycache=none sync=always redundant_metadata=most snapdev=visible volmode=full atime=off relatime=on exec=off
	overlay=off xattr=sa acltype=posix snapdir=visible dnodesize=auto recordsize=1M sharesmb=on
	autobackup:offsite=true com.sun:auto-snapshot=true`)

// wantKeptOrNamed requires a note for each property whose value differs between two readings.
func (h *host) wantKeptOrNamed(before, after zfs.Dataset, notes string) {
	h.T.Helper()
	phrases := map[string]string{"sharenfs": "NFS share ends", "sharesmb": "SMB share ends", "quota": "its quota", "refquota": "a refquota"}
	for _, name := range slices.Concat(before.PropertyNames(), after.PropertyNames()) {
		was, wasSet := before.Value(name)
		is, isSet := after.Value(name)
		isChanged := was != is || wasSet != isSet
		if !isChanged || strings.HasPrefix(name, volume.PropPrefix) || !before.IsSettable(name) && !after.IsSettable(name) {
			continue
		}
		if !wasSet {
			was = "unset"
		}
		phrase, hasPhrase := phrases[name]
		if !hasPhrase {
			phrase = fmt.Sprintf("%s from %s to %s", name, was, is)
		}
		h.wantNotes(notes, phrase)
	}
}

func TestEachPropertyIsKeptOrNamed(t *testing.T) {
	for name, c := range map[string]struct{ ofOldParent, ofNewParent, kept []string }{
		"defaults":             {},
		"the old parent's":     {unusual, nil, []string{"sync=always", "logbias=throughput", "autobackup:offsite=true", "com.sun:auto-snapshot=true"}},
		"the new parent's":     {nil, unusual, []string{"dedup=off", "primarycache=all"}},
		"both parents'":        {[]string{"com.sun:auto-snapshot=true"}, []string{"com.sun:auto-snapshot=false"}, []string{"com.sun:auto-snapshot=true"}},
		"empty value":          {[]string{"org.example:a="}, []string{"org.example:a=1"}, []string{"org.example:a="}},
		"uninherited":          {nil, []string{"quota=10G", "refquota=10G", "reservation=1G", "canmount=noauto"}, nil},
		"unsafe old parent":    {[]string{"sync=disabled"}, nil, nil},
		"unsafe new parent":    {nil, []string{"sync=disabled"}, nil},
		"two unsafe parents":   {[]string{"sync=disabled"}, []string{"sync=disabled"}, nil},
		"unsafe and safe ones": {[]string{"sync=disabled"}, []string{"sync=always"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, protocol string) {
				h := newHost(t, protocol)
				h.set(oldParent, c.ofOldParent...)
				h.set(rig.Parent, c.ofNewParent...)
				before, original := h.get(oldDataset), h.oldState()
				notes := h.do(importing.CheckImport)
				h.wantOldState(original)
				h.do(importing.Prepare, importing.Move)
				h.publish()
				after := h.get(newDataset)
				h.wantKeptOrNamed(before, after, notes)
				h.wantNotes(notes, append(c.kept, "becomes "+newDataset)...)
				for _, p := range c.kept {
					name, want, _ := strings.Cut(p, "=")
					if got, _ := after.Value(name); got != want {
						t.Errorf("%s is %q, want %q", name, got, want)
					}
				}
				if _, isOwn := after.Own("reservation"); isOwn {
					t.Error("the parent's reservation counted as inherited")
				}
				if own, _ := after.Own("sync"); own == "disabled" || own == "standard" && protocol == volume.ISCSI {
					t.Errorf("sync=%s counts as the administrator's choice", own)
				}
				h.unpublish()
				h.do(importing.Return)
				h.wantOldState(original)
			})
		})
	}
}

func TestOwnPropertiesStayAsTheyAre(t *testing.T) {
	h := newHost(t, volume.ISCSI, "sync=standard", "compression=lz4", "com.sun:auto-snapshot=false")
	h.must(h.Pool.Receive(oldDataset))
	h.set(rig.Parent, "sync=disabled", "com.sun:auto-snapshot=true")
	before := h.get(oldDataset)
	notes := h.importClaim()
	h.wantKeptOrNamed(before, h.get(newDataset), notes)
	if after := h.get(newDataset); !after.IsReceived("sync") || !after.IsReceived("compression") {
		t.Error("the import has set a property that the dataset had itself")
	}
}

func TestUndoRestoresADatasetOfLocalPV(t *testing.T) {
	h := newHost(t, volume.NFS, "sharenfs=off", "mountpoint=legacy", "quota=none", "logbias=throughput")
	h.must(h.Pool.UnmountByHand(oldDataset))
	h.request.Source = importing.Source{Name: oldName, Parent: oldParent, Node: "nas"}
	before, original := h.get(oldDataset), h.oldState()
	notes := h.importClaim()
	h.wantKeptOrNamed(before, h.get(newDataset), notes)
	h.must(h.Modify(t.Context(), volumeID, map[string]string{"zfs.logbias": "latency", "zfs.dedup": "on"}))
	h.do(importing.Return)
	h.wantOldState(original)
}

func TestUndoKeepsAnExpansion(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t, protocol)
		h.importClaim()
		_, _, err := h.Expand(t.Context(), rig.Larger(volumeID, 2*claimBytes, 0))
		h.must(err)
		h.do(importing.Return)
		if d := h.get(oldDataset); d.Bytes("quota")+d.Bytes("volsize") != 2*claimBytes {
			t.Errorf("the quota is %d, and the volsize %d", d.Bytes("quota"), d.Bytes("volsize"))
		}
	})
}

// Version 0.5.0 recorded a fixed list of properties, so its journal says nothing about logbias or user properties.
func TestUndoOfAnImportByVersion050(t *testing.T) {
	const journal = `{"from":%q,"guid":%q,"since":1,"properties":{"acltype":"","canmount":"","checksum":"","compression":"","copies":"",` +
		`"devices":"","dnodesize":"","mountpoint":"","quota":"67108864","recordsize":"","refquota":"","setuid":"","sharenfs":"on",` +
		`"sharesmb":"","sync":"","volmode":"","xattr":""},"sizeBytes":67108864,"mounted":true}`
	for _, isMoved := range []bool{true, false} {
		h := newHost(t, volume.NFS, "logbias=throughput", "org.example:own=1")
		h.set(oldParent, "acltype=posix")
		original := h.oldState()
		h.importClaim()
		h.set(newDataset, volume.PropImport+"="+fmt.Sprintf(journal, oldDataset, h.request.GUID))
		if !isMoved { // the move was interrupted before its rename, and this version completes it
			h.must(h.Pool.Rename(t.Context(), newDataset, oldDataset))
			h.set(oldParent, "primarycache=none")
			original[oldParent+" primarycache"] = "none"
			h.importClaim()
		}
		h.do(importing.Return)
		h.wantOldState(original)
	}
}
