package zfs

import (
	"context"
	"path"
	"strings"
)

// Inherited holds the properties of a filesystem that decide whether and how its children can be
// mounted and written.
type Inherited struct {
	// Mountpoint is the filesystem's own mount point. It can lack the pool's altroot.
	Mountpoint             string
	Atime, ReadOnly, Zoned bool
	Sync                   string
}

// Inherited returns the properties that the children of d inherit. d must come from Get.
func (d Dataset) Inherited() Inherited {
	isOn := func(name string) bool {
		value, _ := d.Value(name)
		return value == "on"
	}
	dir, _ := d.Value("mountpoint")
	sync, _ := d.Value("sync")
	return Inherited{Mountpoint: dir, Sync: sync, Atime: isOn("atime"), ReadOnly: isOn("readonly"), Zoned: isOn("zoned")}
}

// Inherited reads the properties that the children of a filesystem inherit. Like Lookup, it
// normally starts no process.
func (c *Client) Inherited(ctx context.Context, filesystem string) (in Inherited, err error) {
	done, err := c.viaModule(ctx, "get", func() bool {
		properties, err := c.module.properties(filesystem)
		in = convertInherited(filesystem, properties)
		return err == nil
	})
	if done || err != nil {
		return in, err
	}
	d, err := c.Get(ctx, filesystem)
	return d.Inherited(), err
}

// convertInherited reads a response of the module, which omits a property that was never set.
func convertInherited(filesystem string, list nvlist) Inherited {
	value := func(name string) any {
		v, _ := list.property(filesystem, name)
		return v
	}
	in := Inherited{
		Mountpoint: "/" + filesystem,
		Atime:      value("atime") != uint64(0), ReadOnly: value("readonly") == uint64(1), Zoned: value("zoned") == uint64(1),
	}
	if n, _ := value("sync").(uint64); n < uint64(len(lookupProperties["sync"].words)) {
		in.Sync = lookupProperties["sync"].words[n]
	}
	if dir, ok := value("mountpoint").(string); ok {
		in.Mountpoint = dir
		entry, _ := list["mountpoint"].(nvlist)
		ancestor, _ := entry["source"].(string)
		if below, inherited := strings.CutPrefix(filesystem, ancestor+"/"); inherited && path.IsAbs(dir) {
			in.Mountpoint = path.Join(dir, below)
		}
	}
	return in
}
