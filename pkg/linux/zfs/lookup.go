package zfs

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

// kinds is a set of dataset kinds. It selects the datasets for which `zfs get all` prints a
// property.
type kinds int

const (
	onFilesystem kinds = 1 << iota
	onZvol
	onSnapshot

	onDataset = onFilesystem | onZvol
	onAll     = onDataset | onSnapshot
)

// nativeProperty describes how zfs(8) prints a property (module/zcommon/zfs_prop.c).
type nativeProperty struct {
	on kinds
	// words are the names of the values 0, 1 and so on.
	words []string
	// unset is the value to use if the module omits the property because it was never set.
	unset string
	// The module returns no source for some properties. localIfNoSource marks those that zfs(8)
	// then shows as "local" (get_numeric_property).
	localIfNoSource bool
}

// lookupProperties holds the native properties that Lookup reads.
var lookupProperties = map[string]nativeProperty{
	"atime":                {on: onFilesystem, words: []string{"off", "on"}, unset: "on"},
	"canmount":             {on: onFilesystem, words: []string{"off", "on", "noauto"}, unset: "on"},
	"mountpoint":           {on: onFilesystem},
	"quota":                {on: onFilesystem, localIfNoSource: true},
	"refquota":             {on: onFilesystem, localIfNoSource: true},
	"snapdir":              {on: onFilesystem, words: []string{"hidden", "visible", SnapdirDisabled}, unset: "hidden"},
	"sync":                 {on: onDataset, words: []string{"standard", "always", "disabled"}, unset: "standard"},
	"volblocksize":         {on: onZvol},
	"volsize":              {on: onZvol | onSnapshot, localIfNoSource: true},
	"available":            {on: onDataset},
	"refreservation":       {on: onDataset, localIfNoSource: true},
	"reservation":          {on: onDataset, localIfNoSource: true},
	"usedbydataset":        {on: onDataset},
	"usedbyrefreservation": {on: onDataset},
	"clones":               {on: onSnapshot},
	"userrefs":             {on: onSnapshot},
	"creation":             {on: onAll},
	"encryptionroot":       {on: onAll},
	"guid":                 {on: onAll},
	"keystatus":            {on: onAll, words: []string{"-", "unavailable", "available"}},
	"logicalreferenced":    {on: onAll},
	"referenced":           {on: onAll},
}

// Brief returns a copy of d with only the properties that Lookup returns. These are the user
// properties and those in lookupProperties. An inherited mountpoint is omitted.
func (d Dataset) Brief() Dataset {
	d.properties = maps.Clone(d.properties)
	maps.DeleteFunc(d.properties, func(name string, p Property) bool {
		_, native := lookupProperties[name]
		return !native && !strings.Contains(name, ":") || name == "mountpoint" && !p.isOwn()
	})
	return d
}

// Lookup is like Get, but returns only the properties of Dataset.Brief. After UseModule, it
// normally starts no process. The result is never cached.
func (c *Client) Lookup(ctx context.Context, name string) (Dataset, error) {
	list, err := c.lookup(ctx, name)
	if err != nil {
		return Dataset{}, err
	}
	return list[0], nil
}

// GetWithParent is like Lookup, but also reads the dataset's parent. The result can lack the
// parent's mountpoint property. Callers need the parent because its free space limits how far a
// volume can grow.
func (c *Client) GetWithParent(ctx context.Context, name string) (d, above Dataset, err error) {
	list, err := c.lookup(ctx, name, parent(name))
	if err != nil {
		return Dataset{}, Dataset{}, err
	}
	return list[0], list[1], nil
}

func (c *Client) lookup(ctx context.Context, names ...string) ([]Dataset, error) {
	var list []Dataset
	done, err := c.viaModule(ctx, "get", func() bool {
		for _, name := range names {
			properties, err := c.module.properties(name)
			d, ok := convertProperties(name, properties)
			if name != names[0] {
				delete(d.properties, "mountpoint")
			}
			if err != nil || !ok || d.needsAltroot() {
				return false
			}
			list = append(list, d)
		}
		return true
	})
	if done || err != nil {
		return list, err
	}
	list, err = c.getNamed(ctx, names[0], names[1:]...)
	for i, d := range list {
		list[i] = d.Brief()
	}
	return list, err
}

// needsAltroot reports whether d sets its own mountpoint to a path. zfs(8) prefixes such a path
// with the pool's altroot, but the kernel module does not.
func (d Dataset) needsAltroot() bool {
	dir, _ := d.Own("mountpoint")
	return strings.HasPrefix(dir, "/")
}

// viaModule calls try if the client uses the kernel module. try sends a request through
// c.module and reports whether it succeeded. If viaModule returns false and no error, the
// caller must run zfs(8) instead.
func (c *Client) viaModule(ctx context.Context, verb string, try func() bool) (done bool, err error) {
	if c.module == nil {
		return false, nil
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	err = failpoint.Do(ctx, failpoint.Ioctl, "zfs "+verb, func() error {
		done = try()
		return nil
	})
	return done, err
}

// These are values of dmu_objset_type_t. A snapshot has the type of its dataset.
const (
	objsetFilesystem uint64 = 2
	objsetZvol       uint64 = 3
)

// isConverted reports whether convertProperties, convertInherited, convertSpace or convertUsage needs a property.
func isConverted(name []byte) bool {
	_, native := lookupProperties[string(name)]
	native = native || slices.Contains(usageNumbers, string(name))
	return native || bytes.IndexByte(name, ':') >= 0 || string(name) == "type" || string(name) == "readonly" || string(name) == "zoned"
}

// convertProperties converts a response of the module to what `zfs get -p` prints. It returns
// false if the response is incomplete or has an unexpected value.
func convertProperties(dataset string, list nvlist) (Dataset, bool) {
	kind := onFilesystem
	switch objset, _ := list.property(dataset, "type"); {
	case objset == objsetZvol && list["volsize"] != nil: // a zvol has no size while it is being received
		kind = onZvol
	case objset != objsetFilesystem:
		return Dataset{}, false
	}
	if strings.Contains(dataset, "@") {
		kind = onSnapshot
	}
	d := Dataset{Name: dataset, properties: map[string]Property{}}
	for name, native := range lookupProperties {
		if native.on&kind != 0 && native.unset != "" {
			d.properties[name] = Property{Value: native.unset, Source: "default"}
		}
	}
	for name := range list {
		native := lookupProperties[name]
		if native.on&kind == 0 && !strings.Contains(name, ":") {
			continue
		}
		value, p := list.property(dataset, name)
		if name == "mountpoint" && !p.isOwn() {
			// For an inherited mountpoint, the module returns the ancestor's path.
			continue
		}
		if native.localIfNoSource && p.Source == "-" {
			p.Source = "local"
		}
		var ok bool
		if p.Value, ok = native.format(value); !ok {
			return Dataset{}, false
		}
		d.properties[name] = p
	}
	return d, true
}

// property returns the raw value of a dataset's property. It also returns a Property in which
// only Source is set (get_source in lib/libzfs/libzfs_dataset.c).
func (l nvlist) property(dataset, name string) (any, Property) {
	entry, _ := l[name].(nvlist)
	p := Property{Source: "inherited"}
	switch entry["source"] {
	case nil:
		p.Source = "-"
	case "":
		p.Source = "default"
	case dataset:
		p.Source = "local"
	case "$recvd":
		p.Source = "received"
	}
	return entry["value"], p
}

func (n nativeProperty) format(value any) (string, bool) {
	switch v := value.(type) {
	case string:
		return v, true
	case nvlist:
		return strings.Join(slices.Sorted(maps.Keys(v)), ","), true
	case uint64:
		if n.words == nil {
			return strconv.FormatUint(v, 10), true
		}
		if v < uint64(len(n.words)) {
			return n.words[v], true
		}
	}
	return "", false
}
