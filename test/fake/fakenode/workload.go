package fakenode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// dataFile is the file that a workload writes on an NFS volume.
const dataFile = "data"

// Hold keeps a mount busy, as an open file does, until the returned function is called.
func (n *Node) Hold(path string) func() {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	n.Busy[path] = true
	return func() {
		n.Mu.Lock()
		defer n.Mu.Unlock()
		delete(n.Busy, path)
	}
}

// Write writes data to the filesystem or block device at path, as a workload
// does. It needs a connected node.
func (n *Node) Write(path string, block bool, data []byte) error {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	zvol, share, err := n.open(path, block, true)
	if err != nil {
		return &os.PathError{Op: "write", Path: path, Err: err}
	}
	if zvol == nil {
		return os.WriteFile(filepath.Join(share, dataFile), data, 0o644)
	}
	zvol.Write(data)
	return nil
}

// Read returns the first size bytes that Write wrote. It needs a connected node.
func (n *Node) Read(path string, block bool, size int) ([]byte, error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	zvol, share, err := n.open(path, block, false)
	if err != nil {
		return nil, &os.PathError{Op: "read", Path: path, Err: err}
	}
	var data []byte
	if zvol != nil {
		data = zvol.Data()
	} else if data, err = os.ReadFile(filepath.Join(share, dataFile)); err != nil {
		return nil, err
	}
	if block {
		data = append(data, make([]byte, size)...) // the rest of the device
	}
	if len(data) < size {
		return nil, fmt.Errorf("%s holds %d bytes, not %d", path, len(data), size)
	}
	return data[:size], nil
}

// open returns the zvol or the shared directory that a workload reaches through path.
func (n *Node) open(path string, block, write bool) (zvol *storage.Disk, share string, err error) {
	i, mounted := n.Top(path)
	sb := n.Superblocks[NumberOf(i)]
	switch {
	case n.host == nil:
		return nil, "", errors.New("the node has no storage host")
	case !mounted:
		return nil, "", errors.New("nothing is mounted there")
	case block:
		zvol, err = n.openDevice(i, write)
		return zvol, "", err
	case sb == nil:
		return nil, "", fmt.Errorf("%s is not the filesystem of a volume", i.Source)
	case write && n.readOnly(i):
		return nil, "", syscall.EROFS
	}
	if err := n.access(sb); err != nil {
		return nil, "", err
	}
	if sb.LUN != nil {
		return sb.LUN.zvol, "", nil
	}
	if _, writable := n.host.Granted(sb.Export.share, n.ID.Addresses[0]); write && !writable {
		return nil, "", syscall.EROFS
	}
	return nil, sb.Export.share, nil
}

// openDevice opens a bound device node. A read-only bind does not prevent writes.
func (n *Node) openDevice(i mount.Info, write bool) (*storage.Disk, error) {
	d := n.deviceOf(n.BoundDevices[i.ID])
	if d == nil {
		return nil, syscall.ENODEV
	}
	if err := d.LUN.access(); err != nil {
		return nil, err
	}
	if write && (d.ReadOnly || d.writeProtected()) {
		return nil, syscall.EPERM
	}
	return d.LUN.zvol, nil
}

// readOnly reports whether a mount or its filesystem is read-only.
func (n *Node) readOnly(i mount.Info) bool {
	sb := n.Superblocks[NumberOf(i)]
	return slices.Contains(i.Options, "ro") || sb != nil && sb.ReadOnly
}
