//go:build guest && long

package comeback

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// With NFS 4.2, cp lets the server copy the file, which needs neither the node nor the export.
func TestACopyOnTheServerEndsWithItsPublication(t *testing.T) {
	const sizeBytes = 400 << 20
	s := newSite(t, "nfs", settings{})
	v := s.create("copy", nfs4)
	_, err := v.controllerService().ControllerExpandVolume(v.deadline(), &csi.ControllerExpandVolumeRequest{VolumeId: v.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 4 * sizeBytes}})
	must(t, err)
	v.up(oldPod)
	root := v.mountpoint()
	source, err := os.Create(filepath.Join(root, "source"))
	must(t, err)
	for data, n := stale.data(), 0; n < sizeBytes; n += len(data) {
		_, err := source.Write(data)
		must(t, err)
	}
	must(t, errors.Join(source.Sync(), source.Close()))
	copiedBytes := func() int64 {
		info, err := os.Stat(filepath.Join(root, "copy"))
		if err != nil {
			return 0
		}
		return info.Size()
	}
	cp := exec.Command("cp", v.target(oldPod)+"/source", v.target(oldPod)+"/copy")
	must(t, cp.Start())
	poll.Until(t, "the copy begins", func() bool { return copiedBytes() > 0 })
	s.cut()
	t.Logf("the server has copied %d MiB at the cut", copiedBytes()>>20)

	poll.Retry(t, "the end of the publication", v.unpublish)
	atEnd := copiedBytes()
	if processes := realhost.Sh(t, "ps", "ax"); strings.Contains(processes, "[copy thread]") {
		t.Error("the server is still copying")
	}
	v.publish()
	s.mend()
	must(t, v.startPod(newPod))
	if now := copiedBytes(); now != atEnd {
		t.Errorf("the copy has grown from %d to %d bytes after its publication", atEnd, now)
	}
	_ = cp.Process.Kill() // it may have ended
	if err := bounded(cp.Wait); errors.Is(err, errHangs) {
		t.Fatal(err)
	}
}

// lock takes a lock in a pod without waiting, and returns the open file.
func (v *volume) lock(pod string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(v.target(pod), "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func TestTheLocksOfSeveralLostVolumesAreReleased(t *testing.T) {
	s := newSite(t, "nfs", settings{})
	a, b, idle := s.create("a", nfs4), s.create("b", nfs4), s.create("idle", nfs4)
	var held []*os.File
	for _, v := range []*volume{a, b} {
		v.up(oldPod)
		f, err := v.lock(oldPod)
		must(t, err)
		held = append(held, f)
	}
	s.cut()
	must(t, errors.Join(a.unpublish(), b.unpublish()))
	s.mend()
	idle.up(newPod)
	for i, v := range []*volume{a, b} {
		_ = held[i].Close() // its handle is stale
		must(t, errors.Join(v.stopPod(oldPod), v.unstage()))
	}
	// In the former order, each mount would get its former device number, which would make it the owner of the old lock.
	for _, v := range []*volume{b, a} {
		v.up(newPod)
		f, err := v.lock(newPod)
		must(t, err)
		must(t, f.Close())
	}
}
