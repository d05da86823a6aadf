// Package fit compares a pool with the host that would receive it. It runs no command.
package fit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Place describes where a host keeps a pool. Hosts exchange it, so the only allowed change is a new optional field.
type Place struct {
	// Pool has the properties of the ZFS pool.
	Pool map[string]string `json:"pool,omitempty"`
	// Inherited has the properties that new volumes inherit, and that no round changes.
	Inherited map[string]string `json:"inherited,omitempty"`
}

// uncopied lists the native properties in Place.Inherited.
var uncopied = []string{"casesensitivity", "normalization", "utf8only", "nbmand", "overlay", "direct", "prefetch"}

// NewPlace describes a parent, or the dataset above a missing parent.
func NewPlace(pool map[string]string, d zfs.Dataset) Place {
	p := Place{Pool: pool, Inherited: map[string]string{}}
	for _, name := range d.PropertyNames() {
		if value, isSet := d.Value(name); isSet && (slices.Contains(uncopied, name) || manifest.IsForeignProperty(name)) {
			p.Inherited[name] = value
		}
	}
	return p
}

// Source is the pool that would be sent.
type Source struct {
	Place
	Parent  zfs.Dataset
	Volumes manifest.Tree
}

func (s Source) datasets() []zfs.Dataset {
	list := []zfs.Dataset{s.Parent}
	for _, e := range s.Volumes {
		list = append(list, e.Dataset)
	}
	return list
}

// Mountpoints returns the mount point of the parent, and those that volumes set themselves.
func (s Source) Mountpoints() (dirs []string) {
	for _, d := range s.datasets() {
		dir, _ := d.Value("mountpoint")
		if _, isOwn := d.Own("mountpoint"); isOwn || d.Name == s.Parent.Name {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// Compare returns the obstacles of a migration, and the ways in which the copy would differ.
func (s Source) Compare(target Place) (obstacles, differences []string) {
	users := map[string][]string{}
	for _, d := range s.datasets() {
		for _, feature := range featuresOf(d) {
			users[feature] = append(users[feature], d.Name)
		}
	}
	for _, feature := range slices.Sorted(maps.Keys(users)) {
		if target.lacks(feature) {
			obstacles = append(obstacles, fmt.Sprintf("the target lacks the pool feature %s for %s: run `zpool set feature@%[1]s=enabled` there", feature, volume.ShortList(users[feature])))
		}
	}
	// ZFS does not show which dataset has activated a feature.
	for _, feature := range zfs.StreamFeatures() {
		if s.Pool["feature@"+feature] == "active" && target.lacks(feature) && users[feature] == nil {
			differences = append(differences, fmt.Sprintf("the target lacks the pool feature %s, and would refuse a volume that has used it", feature))
		}
	}
	for _, dir := range s.Mountpoints() {
		if _, ok := zfs.MountpointFor(dir, target.Pool["altroot"]); !ok {
			obstacles = append(obstacles, fmt.Sprintf("the mount point %s is outside the target's altroot %s: import its pool without -R", dir, target.Pool["altroot"]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(target.Inherited)) {
		// A round copies each user property that the source has. An older ZFS lacks some native ones.
		own, isSet := s.Inherited[name]
		if value := target.Inherited[name]; own != value && isSet != manifest.IsForeignProperty(name) {
			differences = append(differences, fmt.Sprintf("volumes can inherit %s=%s on the target", name, value))
		}
	}
	return obstacles, differences
}

func (p Place) lacks(feature string) bool {
	state := p.Pool["feature@"+feature]
	return state != "enabled" && state != "active"
}

// featuresOf returns the pool features that the properties of a dataset need (zpool-features(7)).
func featuresOf(d zfs.Dataset) (features []string) {
	const largestSmallBlock = 128 << 10
	if size, isSet := d.Value("dnodesize"); isSet && size != "legacy" {
		features = append(features, "large_dnode")
	}
	if algorithm, _ := d.Value("compression"); strings.HasPrefix(algorithm, "zstd") {
		features = append(features, "zstd_compress")
	}
	if algorithm, _ := d.Value("checksum"); slices.Contains([]string{"sha512", "skein", "edonr", "blake3"}, algorithm) {
		features = append(features, algorithm)
	}
	if d.Bytes("recordsize") > largestSmallBlock {
		features = append(features, "large_blocks")
	}
	if d.EncryptionRoot() != "" {
		features = append(features, "encryption")
	}
	return features
}

// carried lists the properties that reach the copy in other ways than in a manifest.
var carried = []string{"mountpoint", "volsize", "volblocksize", "keylocation"}

// PropertiesLeftBehind describes the properties that an administrator has set, and that the copy lacks.
func (s Source) PropertiesLeftBehind() (list []string) {
	owners := map[string][]string{}
	for _, d := range s.datasets() {
		for _, name := range d.OwnPropertyNames("") {
			value, _ := d.Own(name)
			isCopied := manifest.IsCopied(name) && (d.Name != s.Parent.Name || manifest.Resets[name] == "")
			if !isCopied && !slices.Contains(carried, name) && !strings.Contains(name, ":") && !slices.Contains([]string{"off", "none", "0"}, value) {
				owners[name] = append(owners[name], d.Name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		list = append(list, fmt.Sprintf("the property %s of %s", name, volume.ShortList(owners[name])))
	}
	return list
}
