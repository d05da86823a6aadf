//go:build guest

package nvmet_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

var (
	guestPool = &realhost.Pool{Name: "tarnnvmet", Bytes: 1 << 30, Options: []string{"-O", "volmode=dev"}}
	// zvols are shared by the tests, because creating one is slow. A test that changes a zvol's properties uses its own number.
	zvols = map[int]string{}
)

func TestMain(m *testing.M) {
	os.Exit(guestPool.Run(m, func() error { return realhost.Run("modprobe", "nvme_tcp") }, func() error { return realhost.Run("udevadm", "settle") }))
}

func guestHost(t *testing.T) *host {
	return newHost(t, nvmet.HostKernel(naming(t, "a")), func(n int) string {
		if name := fmt.Sprint(guestPool.Name, "/v", n); zvols[n] == "" {
			realhost.Sh(t, "zfs", "create", "-s", "-b", "16k", "-V", fmt.Sprint(volumeBytes), name)
			zvols[n] = realhost.Device(t, name)
		}
		return zvols[n]
	})
}

func dataset(v export.Volume) string { return strings.TrimPrefix(v.Source, zvoldev.Link("")) }

func TestGuestContract(t *testing.T) {
	for name, test := range contract {
		t.Run(name, func(t *testing.T) { test(t, guestHost(t)) })
	}
}

func TestGuestLargeWrites(t *testing.T) {
	h := guestHost(t)
	n := h.connect(h.ensure(h.volume(0, writerA)), "a", "")
	n.wantLimit()
	must(t, n.transfer(unix.Pwrite, 0, bytes.Repeat([]byte{'x'}, 16<<20)))
	n.want(15<<20, 'x')
	realhost.Sh(t, "blkdiscard", "-f", "/dev/"+n.disk)
	n.want(15<<20, 0)
}

func TestGuestReadOnly(t *testing.T) {
	h := guestHost(t)
	v := h.ensure(h.volume(0, writerA, readerB))
	n := h.connect(v, "a", "")
	must(t, n.write(0, 'a'))
	n.disconnect()
	n = h.connect(v, "b", "")
	if n.write(0, 'b') == nil {
		t.Error("the reader could write")
	}
	for _, flag := range []string{"-f", "-fz"} {
		t.Log(realhost.Run("blkdiscard", flag, "-l", "16384", "/dev/"+n.disk))
	}
	n.want(0, 'a')
	t.Log("fsync:", n.transfer(func(fd int, _ []byte, _ int64) (int, error) { return 0, unix.Fsync(fd) }, 0, nil))
	h.Mapper = frozenMapper{h.Mapper}
	h.restart()
	h.ensure(v)
}

// frozenMapper proves that the kernel reports the tables as they were loaded.
type frozenMapper struct{ mapper.Mapper }

func (frozenMapper) Reload(string, mapper.Table) error { return errors.New("needless reload") }

func TestGuestRefusedZvols(t *testing.T) {
	h := guestHost(t)
	v := h.volume(3, readerB)
	claim, err := os.OpenFile(v.Source, os.O_EXCL, 0)
	must(t, err)
	err = h.Ensure(t.Context(), v)
	claim.Close()
	wantError(t, err, fault.Precondition, "in use")
	realhost.Sh(t, "zfs", "set", "readonly=on", dataset(v))
	realhost.Device(t, dataset(v))
	wantError(t, h.Ensure(t.Context(), v), fault.Precondition, "use iSCSI")
}

func TestGuestFullPoolFailsWrites(t *testing.T) {
	h := guestHost(t)
	v, parent := h.volume(0, writerA), guestPool.Name+"/small"
	realhost.Sh(t, "zfs", "create", "-o", "quota=1M", "-o", "compression=off", "-o", "sync=always", parent)
	realhost.Sh(t, "zfs", "create", "-s", "-V", fmt.Sprint(volumeBytes), parent+"/v")
	v.Source = realhost.Device(t, parent+"/v")
	n := h.connect(h.ensure(v), "a", "")
	must(t, n.write(0, 'a'))
	for offset := int64(1 << 20); n.transfer(unix.Pwrite, offset, make([]byte, 1<<20)) == nil; offset += 1 << 20 {
		if offset > 8<<20 {
			t.Fatal("writes beyond the quota succeed")
		}
		realhost.Sh(t, "zpool", "sync", guestPool.Name)
	}
	n.want(0, 'a')
	realhost.Sh(t, "zfs", "set", "quota=none", parent)
	must(t, n.write(9<<20, 'b'))
}

func TestGuestFencing(t *testing.T) {
	h := guestHost(t)
	v := h.ensure(h.volume(0, writerA, writerB))
	n := h.connect(v, "a", "")
	h.wantStatus(h.ensure(h.volume(0, writerA)), true, "a")
	must(t, n.write(0, 'a'))
	h.ensure(h.volume(0, writerB))
	late := make(chan error)
	go func() { late <- n.write(0, 'z') }()
	poll.Until(t, "the end of the connection", func() bool { return n.state() != "live" })
	n.disconnect()
	if <-late == nil {
		t.Error("the fenced node could write")
	}
	h.connect(v, "b", "").want(0, 'a')
}

func TestGuestExpandAndDestroy(t *testing.T) {
	h := guestHost(t)
	v := h.ensure(h.volume(4, writerA, readerB))
	for _, name := range []string{"a", "b"} {
		n := h.connect(v, name, "")
		v.SizeBytes += 1<<20 + 16<<10 // no longer a multiple of the largest chunk
		realhost.Sh(t, "zfs", "set", fmt.Sprint("volsize=", v.SizeBytes), dataset(v))
		must(t, h.Resize(t.Context(), v))
		poll.Until(t, "the new size", func() bool { return attribute("/sys/block/"+n.disk+"/size") == fmt.Sprint(v.SizeBytes/512) })
		n.want(v.SizeBytes-4096, 0)
		n.wantLimit()
		if name == "a" { // the second expansion moves this block out of the table's tail
			must(t, n.write(volumeBytes+1<<20, 't'))
		}
		n.want(volumeBytes+1<<20, 't')
		n.disconnect()
	}
	must(t, h.Remove(t.Context(), v.UUID))
	realhost.Sh(t, "udevadm", "settle")
	realhost.Sh(t, "zfs", "destroy", dataset(v))
}

// orderedFS fails a test if a port has a subsystem without an enabled namespace.
type orderedFS struct {
	nvmet.FS
	t *testing.T
}

func (o orderedFS) Symlink(target, link string) error {
	if enabled, _ := o.Read(target + "/namespaces/1/enable"); strings.HasPrefix(link, "nvmet/ports/") && enabled != "1" {
		o.t.Errorf("%s is linked before its namespace is enabled", target)
	}
	return o.FS.Symlink(target, link)
}

func wantClosed(t *testing.T, at netip.AddrPort) {
	t.Helper()
	conn, err := net.DialTimeout("tcp", at.String(), time.Minute)
	if err == nil {
		conn.Close()
	}
	if !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("%s is not closed: %v", at, err)
	}
}

// lastFailure returns the kernel's last message about a failed reconnect, with its time.
func lastFailure(t *testing.T) (last string) {
	for line := range strings.SplitSeq(realhost.Sh(t, "dmesg"), "\n") {
		if strings.Contains(line, "Failed reconnect attempt") {
			last = line
		}
	}
	return last
}

// The port listens for another volume while a node reconnects, and the firewall is reloaded.
func TestGuestNodeWaitsAtTheGate(t *testing.T) {
	h, ctx := guestHost(t), t.Context()
	h.FS = orderedFS{h.FS, t}
	h.restart()
	v, other := h.volume(0, writerA), h.volume(1, writerB)
	other.Portals = append(other.Portals, portal6)
	h.ensure(other)
	n := h.connect(h.ensure(v), "a", "")
	must(t, h.ClosePortals(ctx, other.Portals), n.write(0, 'a'))
	wantClosed(t, portal6)
	if isClosed, err := nvmet.HostKernel(h.Naming).Firewall.IsClosed(portal); !isClosed {
		t.Errorf("the next process would find the portal open: %v", err)
	}
	realhost.Sh(t, "nft", "flush", "ruleset")
	wantClosed(t, portal)

	before := lastFailure(t)
	must(t, h.Remove(ctx, v.UUID))
	written := make(chan error, 1)
	go func() { written <- n.write(0, 'b') }()
	poll.Until(t, "an attempt to reconnect", func() bool { return lastFailure(t) != before })
	h.ensure(v)
	must(t, h.OpenPortals(ctx, other.Portals))
	poll.Until(t, "the end of the write", func() bool { return len(written) > 0 })
	must(t, <-written)
	n.want(0, 'b')
	if rules := realhost.Sh(t, "nft", "list", "ruleset"); strings.Contains(rules, "tarn-nvmet") {
		t.Errorf("left behind: %s", rules)
	}
}

func TestGuestHostDoesNotScanTheDevices(t *testing.T) {
	h := guestHost(t)
	v := h.volume(2, writerA, readerB)
	realhost.Sh(t, "pvcreate", "--config", `devices/global_filter=["a|.*|"]`, v.Source)
	realhost.Device(t, dataset(v))
	h.ensure(v)
	realhost.Sh(t, "udevadm", "trigger", "--settle", "--sysname-match=dm-*")
	if found := realhost.Sh(t, "pvs", "--config", `devices/global_filter=["r|^/dev/zd|","r|^/dev/zvol/|"]`); strings.Contains(found, "/dev/") {
		t.Errorf("LVM found %s", found)
	}
	for _, name := range []string{"a", "b"} {
		device, err := os.Readlink(h.read(h.subsystem(v, name) + "/namespaces/1/device_path"))
		must(t, err)
		if info := realhost.Sh(t, "udevadm", "info", device); strings.Contains(info, "ID_FS_TYPE") {
			t.Errorf("udev has read the device: %s", info)
		}
	}
}

// Debian 12 must refuse, and later releases must authenticate.
func TestGuestAuthentication(t *testing.T) {
	h := guestHost(t)
	v := h.volume(0, keyedA)
	if strings.HasPrefix(attribute("/proc/sys/kernel/osrelease"), "6.1.") {
		wantError(t, h.Ensure(t.Context(), v), fault.Precondition, "lacks NVMe authentication")
		return
	}
	h.ensure(v)
	if dir, err := os.Stat(configfs.Root + "/nvmet/hosts/" + h.Naming.Subsystem(v.UUID, "a", 0).Host()); err != nil || dir.Mode().Perm() != 0o700 {
		t.Errorf("other users can read the keys: %v", err)
	}
	nodeKey, hostKey := secret.NVMeKeys()
	for _, options := range []string{"", ",dhchap_secret=" + hostKey} {
		if _, err := h.dial(v, "a", options); err == nil {
			t.Fatalf("connected with %q", options)
		}
	}
	must(t, h.connect(v, "a", ",dhchap_secret="+nodeKey+",dhchap_ctrl_secret="+hostKey).write(0, 'k'))
}
