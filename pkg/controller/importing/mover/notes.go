package mover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// noteChanges names what changes on the host when the dataset becomes a volume of the given size below a parent.
func (c *call) noteChanges(parent zfs.Dataset, sizeBytes int64) {
	c.note("the dataset becomes %s/%s: update any tool that selects it by its name or its parent, such as sanoid", parent.Name, c.Source.VolumeName())
	c.noteProperties(planProperties(c.dataset, parent, c.Source.VolumeName()))
	if !c.isDisk() {
		c.noteQuota(sizeBytes)
		c.noteACLs()
	}
	switch root := c.dataset.EncryptionRoot(); {
	case root == c.dataset.Name:
		c.note("%s keeps its own key, which you must still load after each boot, and on any other host that gets the pool", root)
	case root == "" && parent.EncryptionRoot() != "":
		c.note("the volume stays unencrypted, although %s is encrypted", parent.Name)
	}
}

func (c *call) noteProperties(plan propertyPlan) {
	var kept, changed []string
	for _, s := range plan.kept {
		kept = append(kept, s.Name+"="+volume.Printable(s.Value))
	}
	for _, p := range plan.changes {
		switch p.name {
		case "sharenfs":
			c.note("its NFS share ends (sharenfs=%s): the nodes of its pods get write access instead, with the class's squash: %s", volume.Printable(p.from), cmp.Or(c.Parameters["squash"], "none"))
		case "sharesmb":
			c.note("its SMB share ends")
		default:
			changed = append(changed, fmt.Sprintf("%s from %s to %s", p.name, cmp.Or(volume.Printable(p.from), "unset"), volume.Printable(p.to)))
		}
	}
	if len(kept) > 0 {
		c.note("it keeps these inherited properties, as its own: %s", strings.Join(kept, ", "))
	}
	if len(changed) > 0 {
		c.note("these properties change: %s", strings.Join(changed, ", "))
	}
}

// noteACLs covers the claims with a dataSource, because those get the ZFS properties of their class.
func (c *call) noteACLs() {
	acltype, _ := c.dataset.Stored("acltype")
	if hasACLs := strings.HasPrefix(acltype, "posix"); hasACLs && !strings.HasPrefix(c.Parameters["zfs.acltype"], "posix") {
		c.note("its ACLs do not apply in a claim that is copied from it or its VolumeSnapshots, unless that claim's class has `zfs.acltype: posix`")
	}
}

func (c *call) noteQuota(sizeBytes int64) {
	size := volume.Size(sizeBytes).Rounded()
	switch quota := c.dataset.Bytes("quota"); {
	case quota > 0:
		c.note("a refquota of %s replaces its quota of %s, so snapshots no longer count", size, volume.Size(quota).Rounded())
	case c.dataset.Bytes("refquota") != sizeBytes:
		c.note("it gets a refquota of %s", size)
	}
}

// noteLaterSettings names the properties that an undo takes back. An administrator may have set them since the move.
func (c *call) noteLaterSettings() {
	var reverted []string
	for _, name := range slices.Sorted(maps.Keys(c.journal.Properties)) {
		now, isOwn := c.dataset.Own(name)
		_, isAdopted := adoptedValues[c.dataset.Type()][name]
		_, isQuota := limitedBy[name]
		isTarns := isAdopted || isQuota || strings.HasPrefix(name, volume.PropPrefix)
		if isOwn && now != c.journal.Properties[name] && !isTarns {
			reverted = append(reverted, name+"="+volume.Printable(now))
		}
	}
	if len(reverted) > 0 {
		c.note("the undo resets these properties to their values from before the import: %s", strings.Join(reverted, ", "))
	}
}
