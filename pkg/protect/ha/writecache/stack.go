package writecache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// plainTargets lists the device-mapper targets that complete a write only after the disks below.
// Others, such as thin and writecache, keep data or metadata in memory until a flush.
var plainTargets = []string{"linear", "striped", "crypt", "multipath", "mirror", "raid"}

var controllerName = regexp.MustCompile(`^nvme\d+$`)

// caches returns the caches at or below the block device with the given sysfs directory. With an
// error, it still returns the caches that it found.
func (h host) caches(dir string) ([]cache, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		dir = filepath.Dir(dir)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	name := filepath.Base(dir)
	d := device{h, name, dir}
	switch {
	case strings.HasPrefix(name, "sd"):
		return []cache{scsiDisk{d}}, nil
	case strings.HasPrefix(name, "vd"):
		return []cache{virtioDisk{d}}, nil
	case strings.HasPrefix(name, "nvme"):
		return d.controllers()
	case strings.HasPrefix(name, "md"):
		return d.members()
	case strings.HasPrefix(name, "dm-"):
		targets, err := h.targets(name)
		if err != nil {
			return nil, fmt.Errorf("cannot read the table of %s: %w", name, err)
		}
		for _, target := range targets {
			if !slices.Contains(plainTargets, target) {
				return nil, fmt.Errorf("%s is a dm-%s device, which may cache writes: use a plain disk", name, target)
			}
		}
		return d.members()
	}
	return nil, fmt.Errorf("%s is a kind of device whose write cache cannot be read: use a SATA, SAS, virtio or NVMe disk", name)
}

// device is a whole block device, with its kernel name and sysfs directory.
type device struct {
	host
	name, dir string
}

func (d device) String() string { return d.name }

func (d device) read(attribute string) (string, error) {
	content, err := os.ReadFile(filepath.Join(d.dir, attribute))
	return strings.TrimSpace(string(content)), err
}

func (d device) members() ([]cache, error) {
	entries, err := os.ReadDir(filepath.Join(d.dir, "slaves"))
	if err == nil && len(entries) == 0 {
		return nil, fmt.Errorf("cannot find a disk below %s", d)
	}
	var all []cache
	for _, e := range entries {
		caches, memberErr := d.caches(filepath.Join(d.dir, "slaves", e.Name()))
		all, err = append(all, caches...), errors.Join(err, memberErr)
	}
	return all, err
}

// controllers returns the controllers of an NVMe namespace. With native multipath, its parent is
// a subsystem, and each controller of the subsystem has its own setting.
func (d device) controllers() ([]cache, error) {
	parent := filepath.Dir(d.dir)
	if name := filepath.Base(parent); controllerName.MatchString(name) {
		return []cache{nvmeController{d, name}}, nil
	}
	entries, err := os.ReadDir(parent)
	var all []cache
	for _, e := range entries {
		if controllerName.MatchString(e.Name()) {
			all = append(all, nvmeController{d, e.Name()})
		}
	}
	if err == nil && len(all) == 0 {
		return nil, fmt.Errorf("cannot find a controller of %s", d)
	}
	return all, err
}
