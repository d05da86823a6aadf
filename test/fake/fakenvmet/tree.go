package fakenvmet

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

type item struct {
	kind configfs.Kind
	// value is the content of an attribute, or the target of a link.
	value string
	// isDefault is true if the kernel has created the item together with its parent.
	isDefault bool
	// device is the mapped device that an enabled namespace holds open.
	device string
}

// add creates a directory. Each child is "directory/", "attribute" or "attribute=value".
func (k *Kernel) add(dir string, children ...string) {
	k.items[dir] = &item{kind: configfs.Directory}
	for _, child := range children {
		name, value, _ := strings.Cut(child, "=")
		kind := configfs.Attribute
		if strings.HasSuffix(name, "/") {
			kind = configfs.Directory
		}
		k.items[path.Join(dir, name)] = &item{kind: kind, value: value, isDefault: true}
	}
}

func (k *Kernel) value(p string) string {
	if i := k.items[p]; i != nil {
		return i.value
	}
	return ""
}

func (k *Kernel) children(dir string) (list []string) {
	for p := range k.items {
		if path.Dir(p) == dir {
			list = append(list, p)
		}
	}
	slices.Sort(list)
	return list
}

// listener returns the directory of the port that listens at an address, or "".
func (k *Kernel) listener(address, service string) string {
	for _, p := range k.children("nvmet/ports") {
		if k.value(p+"/addr_traddr") == address && k.value(p+"/addr_trsvcid") == service && len(k.children(p+"/subsystems")) > 0 {
			return p
		}
	}
	return ""
}

type tree struct{ *Kernel }

func (t tree) Mkdir(p string) error {
	return t.change(p, func() error {
		switch parent := path.Dir(p); {
		case t.items[p] != nil:
			return unix.EEXIST
		case t.items[parent] == nil:
			return unix.ENOENT
		case parent == "nvmet/subsystems":
			t.add(p, "namespaces/", "allowed_hosts/", "attr_allow_any_host=0", "attr_serial=random", "attr_model=Linux", "attr_cntlid_min=1")
		case path.Base(parent) == "namespaces":
			t.add(p, "enable=0", "device_path=(null)", "device_uuid=random", "revalidate_size")
		case parent == "nvmet/hosts" && t.HasAuthentication:
			t.add(p, "dhchap_key", "dhchap_ctrl_key")
		case parent == "nvmet/hosts":
			t.add(p)
		case parent == "nvmet/ports":
			t.add(p, "subsystems/", "addr_adrfam", "addr_traddr", "addr_trsvcid", "addr_trtype")
			if t.HasMDTS {
				t.add(p, "param_mdts=-1")
			}
		default:
			return unix.EPERM
		}
		return nil
	})
}

// existing changes an item that must exist.
func (t tree) existing(p string, fn func(*item) error) error {
	return t.change(p, func() error {
		if t.items[p] == nil {
			return unix.ENOENT
		}
		return fn(t.items[p])
	})
}

func (t tree) Rmdir(dir string) error {
	return t.existing(dir, func(*item) error {
		for p, i := range t.items {
			if i.kind == configfs.Link && i.value == dir {
				return unix.EBUSY
			}
			if strings.HasPrefix(p, dir+"/") && !i.isDefault {
				return unix.ENOTEMPTY
			}
		}
		maps.DeleteFunc(t.items, func(p string, _ *item) bool { return strings.HasPrefix(p+"/", dir+"/") })
		return nil
	})
}

func (t tree) Protect(dir string) error { return t.existing(dir, func(*item) error { return nil }) }

func (t tree) Write(p, value string) error {
	return t.existing(p, func(i *item) error {
		dir, name := path.Dir(p), path.Base(p)
		switch owner := t.items[dir]; {
		case configfs.CheckValue(value) != nil, name == "attr_serial" && len(value) > 20, name == "revalidate_size" && owner.device == "",
			name == "attr_allow_any_host" && value == "1" && len(t.children(dir+"/allowed_hosts")) > 0:
			return unix.EINVAL
		case len(t.children(dir+"/subsystems")) > 0:
			return unix.EACCES
		case strings.HasPrefix(name, "device_") && owner.device != "":
			return unix.EBUSY
		case name == "enable" && value == "0":
			owner.device = ""
		case name == "enable":
			node, err := os.Readlink(t.value(dir + "/device_path"))
			for _, d := range t.devices {
				if err == nil && d.Path() == node && d.Table.Sectors > 0 {
					owner.device = d.Name
				}
			}
			if owner.device == "" {
				return unix.ENOENT
			}
		}
		i.value = value
		return nil
	})
}

func (t tree) Symlink(target, p string) error {
	return t.existing(target, func(*item) error {
		owner := path.Dir(path.Dir(p))
		address := t.value(owner + "/addr_traddr")
		switch listener := t.listener(address, t.value(owner+"/addr_trsvcid")); {
		case t.items[path.Dir(p)] == nil:
			return unix.ENOENT
		case t.items[p] != nil:
			return unix.EEXIST
		case t.value(owner+"/attr_allow_any_host") == "1":
			return unix.EINVAL
		case path.Dir(owner) != "nvmet/ports" || listener == owner:
		case t.value(owner+"/addr_trtype") != "tcp":
			return unix.EINVAL
		case address == t.MissingAddress:
			return unix.EADDRNOTAVAIL
		case listener != "":
			return unix.EADDRINUSE
		}
		t.items[p] = &item{kind: configfs.Link, value: target}
		return nil
	})
}

func (t tree) Unlink(p string) error {
	return t.existing(p, func(i *item) error {
		if i.kind != configfs.Link {
			return unix.EPERM
		}
		delete(t.items, p)
		return nil
	})
}

func (t tree) Read(p string) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if dir := t.items[path.Dir(p)]; dir != nil && dir.kind == configfs.Link {
		p = path.Join(dir.value, path.Base(p))
	}
	if t.items[p] == nil {
		return "", &fs.PathError{Op: "read", Path: p, Err: unix.ENOENT}
	}
	return t.value(p), nil
}

func (t tree) List(dir string) (list []configfs.Entry, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.items[dir] == nil {
		return nil, &fs.PathError{Op: "list", Path: dir, Err: unix.ENOENT}
	}
	for _, p := range t.children(dir) {
		e := configfs.Entry{Name: path.Base(p), Kind: t.items[p].kind}
		if e.Kind == configfs.Link {
			e.Target = t.value(p)
		}
		list = append(list, e)
	}
	return list, nil
}
