package zfs

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Type is a dataset's type.
type Type string

// The types that a Dataset can have.
const (
	Filesystem Type = "filesystem"
	Volume     Type = "volume"
)

// Property is the value and the source of a ZFS property. The source is "local", "received",
// "inherited" or "default". Statistics such as the used space have the source "-".
type Property struct{ Value, Source string }

// Dataset holds the name and properties of a dataset at the time it was read.
type Dataset struct {
	Name       string
	properties map[string]Property
}

// NewDataset returns a dataset with the given properties, for use in fakes.
func NewDataset(name string, properties map[string]Property) Dataset {
	return Dataset{Name: name, properties: properties}
}

// Type returns Volume for a zvol or its snapshot, and Filesystem otherwise. It relies on the
// presence of the volsize property.
func (d Dataset) Type() Type {
	if _, ok := d.properties["volsize"]; ok {
		return Volume
	}
	return Filesystem
}

// Snapshot reports whether d is a snapshot.
func (d Dataset) Snapshot() bool { return strings.Contains(d.Name, "@") }

// Clones returns the names of a snapshot's clones.
func (d Dataset) Clones() []string {
	names, ok := d.Value("clones")
	if !ok || names == "" {
		return nil
	}
	return strings.Split(names, ",")
}

// Value returns a property's value, whether it is local, received, inherited or a default.
// It returns false if the property is unset (ZFS prints "-").
func (d Dataset) Value(name string) (string, bool) {
	p, ok := d.properties[name]
	if !ok || p.Value == "-" {
		return "", false
	}
	return p.Value, true
}

// Stored is like Value, but ignores the options of a mount, which no child inherits. ZFS shows such an option only if it is the
// opposite of the property (get_numeric_property in libzfs_dataset.c). Stored returns false if that leaves several values.
func (d Dataset) Stored(name string) (string, bool) {
	switch p := d.properties[name]; {
	case p.Source != "temporary":
		return d.Value(name)
	case name == "xattr":
		return "", false
	case p.Value == "off":
		return "on", true
	}
	return "off", true
}

// Own returns the value of a property that is set on the dataset itself, either locally or
// by `zfs receive`. It ignores inherited values, because they describe a different dataset.
func (d Dataset) Own(name string) (string, bool) {
	p, ok := d.properties[name]
	if !ok || !p.isOwn() {
		return "", false
	}
	return p.Value, true
}

func (p Property) isOwn() bool { return p.Source == "local" || p.Source == "received" }

// PropertyNames returns the sorted names of all properties that were read.
func (d Dataset) PropertyNames() []string { return slices.Sorted(maps.Keys(d.properties)) }

// OwnPropertyNames returns the sorted names of the local and received properties that start
// with prefix.
func (d Dataset) OwnPropertyNames(prefix string) []string {
	var names []string
	for name, p := range d.properties {
		if strings.HasPrefix(name, prefix) && p.isOwn() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Local returns a property whose source is local.
func (d Dataset) Local(name string) (string, bool) {
	p, ok := d.properties[name]
	if !ok || p.Source != "local" {
		return "", false
	}
	return p.Value, true
}

// IsSettable reports whether a property applies to the dataset, and has a source. Statistics lack a source.
func (d Dataset) IsSettable(name string) bool {
	p, applies := d.properties[name]
	return applies && p.Source != "-"
}

// IsReceived reports whether a property's value comes from `zfs receive`.
func (d Dataset) IsReceived(name string) bool { return d.properties[name].Source == "received" }

// LocalPrefix returns the local properties whose names start with prefix. The map keys are
// the property names with the prefix removed.
func (d Dataset) LocalPrefix(prefix string) map[string]string {
	found := map[string]string{}
	for name, p := range d.properties {
		if rest, ok := strings.CutPrefix(name, prefix); ok && p.Source == "local" {
			found[rest] = p.Value
		}
	}
	return found
}

// Bytes returns a numeric property, or zero if it is unset ("-", "none") or not a number.
func (d Dataset) Bytes(name string) int64 {
	v, ok := d.Value(name)
	if !ok {
		return 0
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// HasNoUserProperties reports whether no user property is set on the dataset itself. This
// can happen if the host loses power while the dataset is being created.
func (d Dataset) HasNoUserProperties() bool {
	for name, p := range d.properties {
		if strings.Contains(name, ":") && p.isOwn() {
			return false
		}
	}
	return true
}

// KeyMissing reports whether the dataset is encrypted and its key is not loaded.
func (d Dataset) KeyMissing() bool {
	v, _ := d.Value("keystatus")
	return v == "unavailable"
}

// CutSnapshot splits the name of a snapshot.
func CutSnapshot(full string) (dataset, name string, ok bool) { return strings.Cut(full, "@") }
