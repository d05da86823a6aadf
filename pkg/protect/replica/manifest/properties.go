package manifest

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// inheritable lists the native properties that a copy gets, apart from those in Resets. It omits those that
// act outside the dataset, such as mountpoint and sharenfs, and those that a stream carries.
var inheritable = []string{
	"aclinherit", "aclmode", "acltype", "atime", "checksum", "compression", "copies", "dedup", "devices", "dnodesize", "exec",
	"logbias", "primarycache", "readonly", "recordsize", "redundant_metadata", "relatime", "secondarycache", "setuid", "snapdev",
	"snapdir", "special_small_blocks", "sync", "volmode", "xattr",
}

// Resets holds the defaults of the copied properties that zfs-inherit(8) cannot clear.
var Resets = map[string]string{"quota": "none", "refquota": "none", "reservation": "none", "refreservation": "none", "canmount": "on"}

var userPattern = regexp.MustCompile(`^[a-z0-9_.][a-z0-9_.-]*:[a-z0-9_.:-]*$`)

func isUserProperty(name string) bool { return userPattern.MatchString(name) }

func isParentProperty(name string) bool {
	return name == volume.PropMasterKey || slices.Contains(inheritable, name)
}

// IsForeignProperty reports whether a name is that of a user property of another tool.
func IsForeignProperty(name string) bool {
	return isUserProperty(name) && !strings.HasPrefix(name, volume.PropPrefix)
}

// IsNote reports whether a property belongs to Manifest.Notes.
func IsNote(name string) bool {
	ofParent, ok := strings.CutPrefix(name, volume.PropParent)
	describesParent := ok && (ofParent == "" || IsForeignProperty(ofParent))
	listsDeletion := strings.HasPrefix(name, volume.PropDestroyed) && isUserProperty(name)
	return describesParent || listsDeletion
}

// NotesOf returns Manifest.Notes. It always sets the key volume.PropParent without a suffix, so that a receiver can
// distinguish a parent without user properties from a sender that does not list them.
func NotesOf(parent, incoming zfs.Dataset) map[string]string {
	notes := map[string]string{volume.PropParent: "known"}
	for _, name := range incoming.OwnPropertyNames(volume.PropDestroyed) {
		notes[name], _ = incoming.Own(name)
	}
	for _, name := range parent.PropertyNames() {
		if value, ok := parent.Value(name); ok && IsForeignProperty(name) {
			notes[volume.PropParent+name] = value
		}
	}
	return notes
}

// IsCopied reports whether a round copies a property of a volume.
func IsCopied(name string) bool {
	describesCopy := name == volume.PropReplaces || name == volume.PropDamaged
	if isUserProperty(name) && !describesCopy {
		return true
	}
	return slices.Contains(inheritable, name) || Resets[name] != ""
}

// PropertiesOf returns the properties that the copy of a dataset or snapshot must have.
//
// Some properties, such as publications, count only if they are local, and not if `zfs receive` has brought them.
// PropertiesOf omits such received values, because a round would make them local on the copy, and so valid.
func PropertiesOf(d zfs.Dataset) map[string]string {
	properties := map[string]string{}
	_, hasContent := record.StoredContent(d)
	for _, name := range d.OwnPropertyNames("") {
		value, _ := d.Own(name)
		isInvalidContent := name == volume.PropContent && !hasContent
		mustBeLocal := strings.HasPrefix(name, volume.PropNode) || name == volume.PropFilesystemID || isInvalidContent
		if mustBeLocal && d.IsReceived(name) {
			continue
		}
		if isNativeOfSnapshot := d.Snapshot() && !isUserProperty(name); isNativeOfSnapshot {
			continue
		}
		isReset := Resets[name] != "" && (value == Resets[name] || value == "0")
		isUnknownToOlderZFS := name == "snapdir" && value == zfs.SnapdirDisabled // a local publication sets it again
		if IsCopied(name) && !isReset && !isUnknownToOlderZFS {
			properties[name] = value
		}
	}
	if dir, own := d.Own("mountpoint"); own {
		properties[volume.PropMountpoint] = dir
	}
	return properties
}

// ParentPropertiesOf returns the properties that the copy of a parent must have, including inherited ones.
// It includes the defaults too, because the other ZFS pool can have values such as sync=disabled.
func ParentPropertiesOf(parent zfs.Dataset) map[string]string {
	properties := map[string]string{}
	for _, name := range append(slices.Clone(inheritable), volume.PropMasterKey) {
		if value, ok := parent.Stored(name); ok {
			properties[name] = value
		}
	}
	return properties
}

// RecordBytes returns the recordsize of a filesystem, which can be that of the parent.
func (m Manifest) RecordBytes(v Volume) int64 {
	parent := Volume{Properties: m.Parent}
	return cmp.Or(v.Dataset("").Bytes("recordsize"), parent.Dataset("").Bytes("recordsize"))
}

// Dataset returns the volume as it would be below a parent.
func (v Volume) Dataset(parent string) zfs.Dataset {
	properties := map[string]zfs.Property{}
	for name, value := range v.Properties {
		properties[name] = zfs.Property{Value: value, Source: "local"}
	}
	return zfs.NewDataset(parent+"/"+v.Name, properties)
}
