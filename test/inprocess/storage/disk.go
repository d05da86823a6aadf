package storage

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

// zvolDir is where udev links the devices of zvols.
const zvolDir = "/dev/zvol/"

// Disk holds the contents of a zvol. A recreated zvol gets a new, empty Disk.
type Disk struct {
	major, minor uint32

	mu        sync.Mutex
	sizeBytes int64
	// fsType is the filesystem on it, "" for none, and fsBytes its size.
	fsType  string
	fsBytes int64
	data    []byte
	// file replaces data until the next change, unless it is empty.
	file string
}

// SizeBytes returns the size of the disk.
func (d *Disk) SizeBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sizeBytes
}

func (d *Disk) resize(sizeBytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sizeBytes = sizeBytes
}

// FSType returns the filesystem on the disk, "" for none.
func (d *Disk) FSType() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fsType
}

// Format creates a filesystem and discards the previous contents.
func (d *Disk) Format(fsType string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fsType, d.fsBytes, d.data, d.file = fsType, d.sizeBytes, nil, ""
}

// FSBytes returns the size of the filesystem on the disk.
func (d *Disk) FSBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fsBytes
}

// GrowFS makes the filesystem larger, and never smaller.
func (d *Disk) GrowFS(sizeBytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fsBytes = max(d.fsBytes, sizeBytes)
}

// Blank reports whether nothing was ever written.
func (d *Disk) Blank() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fsType == "" && d.data == nil
}

// Write stores data, which represents the filesystem's only file or the disk's first bytes.
func (d *Disk) Write(data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.data, d.file = slices.Clone(data), ""
}

// BackBy makes a file stand for the device, so that a program can write the disk's data through it.
func (d *Disk) BackBy(file string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.file = file
}

// Data returns the data stored by Write.
func (d *Disk) Data() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.content()
}

// content needs the lock.
func (d *Disk) content() []byte {
	if d.file == "" {
		return slices.Clone(d.data)
	}
	content, err := os.ReadFile(d.file)
	if err != nil {
		panic(err) // a bug in the test
	}
	return bytes.TrimRight(content, "\x00")
}

// Disk returns the disk at a device path, or nil.
func (h *Host) Disk(path string) *Disk {
	name, ok := strings.CutPrefix(path, zvolDir)
	if !ok {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Contains(h.Pool.Names(), name) {
		return nil
	}
	return h.disks[name]
}

// device looks up a zvol for the exporter. It fails if the zvol does not exist.
func (h *Host) device(path string) (zvol.Device, error) {
	d := h.Disk(path)
	if d == nil {
		return zvol.Device{}, errNoDevice
	}
	return zvol.Device{Path: path, Major: d.major, Minor: d.minor, SizeBytes: d.SizeBytes()}, nil
}

// sourceAt is the reverse of device.
func (h *Host) sourceAt(_ context.Context, number string) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, d := range h.disks {
		if number == fmt.Sprintf("%d:%d", d.major, d.minor) {
			return zvolDir + name, nil
		}
	}
	return "", errNoDevice
}

// SwapDisks exchanges the devices of two zvols, so that an existing target serves the wrong one.
func (h *Host) SwapDisks(a, b string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.disks[a], h.disks[b] = h.disks[b], h.disks[a]
}

// addDisk creates the device of a new zvol, as udev would.
func (h *Host) addDisk(name string, sizeBytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.minor += 16
	h.link(name, &Disk{major: 230, minor: h.minor, sizeBytes: sizeBytes})
}

func (h *Host) link(name string, d *Disk) {
	h.disks[name] = d
	h.Configfs.AddDevice(fakelio.Device{Path: zvolDir + name, Major: d.major, Minor: d.minor, SizeBytes: d.SizeBytes()})
}

// resizeDisk gives the device the size that its zvol has now.
func (h *Host) resizeDisk(name string, sizeBytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d := h.disks[name]; d != nil {
		d.resize(sizeBytes)
	}
}

func (h *Host) moveDisk(from, to string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := h.disks[from]
	delete(h.disks, from)
	h.Configfs.RemoveDevice(zvolDir + from)
	if d != nil && to != "" {
		h.link(to, d)
	}
}

// claimed reports whether a backstore has the zvol open, which prevents destroying it. It reads
// as little as possible, because a storm calls it for thousands of deletions.
func (h *Host) claimed(name string) bool {
	if !h.disk(name) {
		return false
	}
	for _, hba := range h.subdirectories("target/core") {
		for _, backstore := range h.subdirectories(hba) {
			info, err := h.Configfs.Read(backstore + "/info")
			if err == nil && strings.Contains(info, "Status: ACTIVATED") && strings.Contains(info, "UDEV PATH: "+zvolDir+name+"  ") {
				return true
			}
		}
	}
	return false
}

// subdirectories returns the paths of the directories in a directory of configfs, if it exists.
func (h *Host) subdirectories(dir string) (paths []string) {
	entries, err := h.Configfs.List(dir)
	if err != nil {
		return nil
	}
	for _, e := range entries {
		if e.Kind == configfs.Directory {
			paths = append(paths, dir+"/"+e.Name)
		}
	}
	return paths
}
