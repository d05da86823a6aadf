//go:build guest

package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// claim is a volume of the namespace shop.
type claim struct {
	*host
	// kind is nfs, block, ext4 or xfs.
	name, kind, id string
	context        map[string]string
}

func (h *host) controller() csi.ControllerClient { return csi.NewControllerClient(h.daemon.Conn()) }
func (h *host) node() csi.NodeClient             { return csi.NewNodeClient(h.daemon.Conn()) }

// ok takes the results of a CSI call.
func (h *host) ok(_ any, err error) {
	h.Helper()
	check(h, err)
}

// create takes parameters as KEY=VALUE. By default, only the first backup is ever due, and none expires.
func (h *host) create(name, kind string, sizeBytes int64, parameters ...string) *claim {
	h.Helper()
	return h.createFrom(nil, name, kind, sizeBytes, parameters...)
}

func (h *host) createFrom(source *csi.VolumeContentSource, name, kind string, sizeBytes int64, parameters ...string) *claim {
	h.Helper()
	c := &claim{host: h, name: name, kind: kind}
	check(h, c.provision("pvc-"+name, source, sizeBytes, parameters))
	return c
}

// provision calls CreateVolume.
func (c *claim) provision(volume string, source *csi.VolumeContentSource, sizeBytes int64, parameters []string) error {
	class := map[string]string{"protocol": realdaemon.DiskProtocol(), "backup": "offsite", "backups": "last=100,yearly=1",
		"csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": c.name, "csi.storage.k8s.io/pv/name": volume}
	if c.kind == "nfs" {
		class["protocol"] = c.kind
	}
	for _, p := range parameters {
		key, value, _ := strings.Cut(p, "=")
		class[key] = value
	}
	r, err := c.controller().CreateVolume(c.deadline(), &csi.CreateVolumeRequest{Name: volume, Parameters: class, VolumeContentSource: source,
		CapacityRange: &csi.CapacityRange{RequiredBytes: sizeBytes}, VolumeCapabilities: []*csi.VolumeCapability{c.capability()}})
	c.id, c.context = r.GetVolume().GetVolumeId(), r.GetVolume().GetVolumeContext()
	return err
}

func (c *claim) capability() *csi.VolumeCapability {
	v := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: c.kind}}}
	if c.kind == "block" {
		v.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	}
	return v
}

// on returns the claim as the PersistentVolume of a surviving cluster describes it.
func (c claim) on(h *host) *claim {
	c.host = h
	return &c
}

// from returns the claim with the volume that a restore has made.
func (c claim) from(row backup.Row) *claim {
	c.name, c.id, c.context = row.Restored.Owner.Claim, row.Restored.ID, row.Restored.Context
	return &c
}

func (c *claim) publish() map[string]string {
	c.Helper()
	info, err := c.node().NodeGetInfo(c.deadline(), &csi.NodeGetInfoRequest{})
	check(c, err)
	r, err := c.controller().ControllerPublishVolume(c.deadline(), &csi.ControllerPublishVolumeRequest{
		VolumeId: c.id, NodeId: info.GetNodeId(), VolumeCapability: c.capability(), VolumeContext: c.context})
	check(c, err)
	c.unpublish = append(c.unpublish, func() {
		c.ok(c.controller().ControllerUnpublishVolume(c.deadline(), &csi.ControllerUnpublishVolumeRequest{VolumeId: c.id}))
	})
	return r.GetPublishContext()
}

// startPod mounts the volume, and returns the pod's path.
func (c *claim) startPod() string {
	c.Helper()
	dir, published := filepath.Join(c.pool.Dir, "pods", c.name), c.publish()
	staging, pod := dir+"/staging", dir+"/mount"
	check(c, os.MkdirAll(staging, 0o755), os.Chmod(c.pool.Dir, 0o755))
	c.unpublish = append(c.unpublish, func() {
		c.ok(c.node().NodeUnpublishVolume(c.deadline(), &csi.NodeUnpublishVolumeRequest{VolumeId: c.id, TargetPath: pod}))
		c.ok(c.node().NodeUnstageVolume(c.deadline(), &csi.NodeUnstageVolumeRequest{VolumeId: c.id, StagingTargetPath: staging}))
	})
	c.ok(c.node().NodeStageVolume(c.deadline(), &csi.NodeStageVolumeRequest{
		VolumeId: c.id, PublishContext: published, StagingTargetPath: staging, VolumeCapability: c.capability(), VolumeContext: c.context}))
	c.ok(c.node().NodePublishVolume(c.deadline(), &csi.NodePublishVolumeRequest{
		VolumeId: c.id, PublishContext: published, StagingTargetPath: staging, TargetPath: pod, VolumeCapability: c.capability(), VolumeContext: c.context}))
	return pod
}

func (h *host) stopPods() {
	steps := h.unpublish
	h.unpublish = nil
	for _, step := range slices.Backward(steps) {
		step()
	}
}

func (c *claim) dataset() string { return c.pool.Parent() + "/" + path.Base(c.id) }

func (c *claim) property(name string) string {
	return c.sh("zfs", "get", "-Hpo", "value", name, c.dataset())
}

func (c *claim) wantProperty(name, want string) {
	c.Helper()
	if got := c.property(name); got != want {
		c.Errorf("%s has %s=%s, want %s", c.name, name, got, want)
	}
}

// path returns the volume's directory or device on the storage host.
func (c *claim) path() string {
	if c.kind == "nfs" {
		return filepath.Join(c.pool.Dir, c.dataset())
	}
	return realhost.Device(c, c.dataset())
}

// file returns a path at which the storage host can write to the volume.
func (c *claim) file() string {
	if c.kind == "nfs" {
		return c.path() + "/file"
	}
	return c.path()
}

func random(size int) (data []byte) {
	for data = make([]byte, 0, size+8); len(data) < size; {
		data = binary.LittleEndian.AppendUint64(data, rand.Uint64())
	}
	return data[:size]
}

func writeAt(file string, offset int64, data []byte) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Sync(), f.Close())
}

const changeBytes = 200_000

// change writes new data on the storage host, and returns the volume's content.
func (c *claim) change() string {
	c.Helper()
	check(c, writeAt(c.file(), 5000, random(changeBytes)))
	return c.content(c.path())
}

// content describes the bytes of a device or an image, or the bytes and the metadata of a tree.
func (h *host) content(root string) string {
	h.Helper()
	info, err := os.Stat(root)
	check(h, err)
	if !info.IsDir() {
		return h.digest(root)
	}
	var text strings.Builder
	check(h, filepath.Walk(root, func(file string, info fs.FileInfo, err error) error {
		check(h, err)
		s, data := info.Sys().(*syscall.Stat_t), ""
		if info.Mode().IsRegular() {
			data = fmt.Sprint(s.Nlink, " ", h.digest(file))
		} else if info.Mode().Type() == fs.ModeSymlink {
			data, err = os.Readlink(file)
		}
		fmt.Fprintf(&text, "%q %v %d:%d %d %d %s %q\n", file[len(root):], info.Mode(), s.Uid, s.Gid, s.Rdev, s.Mtim.Nano(), data, h.attributes(file))
		return err
	}))
	return text.String()
}

// digest does not hash zeros, which is much faster for a thin disk.
func (h *host) digest(file string) string {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOATIME, 0)
	check(h, err)
	defer f.Close()
	sum, block, zeros := md5.New(), make([]byte, 128<<10), make([]byte, 128<<10)
	for {
		n, err := io.ReadFull(f, block)
		if fmt.Fprintln(sum, n); !bytes.Equal(block[:n], zeros[:n]) {
			sum.Write(block[:n])
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return fmt.Sprintf("%x", sum.Sum(nil))
		}
		check(h, err)
	}
}

func (h *host) attributes(file string) map[string]string {
	buffer, all := make([]byte, 4096), map[string]string{}
	n, err := unix.Llistxattr(file, buffer)
	check(h, err)
	for name := range strings.FieldsFuncSeq(string(buffer[:n]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Lgetxattr(file, name, buffer)
		check(h, err)
		all[name] = string(buffer[:n])
	}
	return all
}

func (h *host) wantContent(root, want string) {
	h.Helper()
	if got := h.content(root); got != want {
		h.Errorf("%s holds\n%s\nwant\n%s", root, got, want)
	}
}

func (c *claim) remove() {
	c.Helper()
	c.ok(c.controller().DeleteVolume(c.deadline(), &csi.DeleteVolumeRequest{VolumeId: c.id}))
}
