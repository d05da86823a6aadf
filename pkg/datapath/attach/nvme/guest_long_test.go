//go:build guest && long

package nvme

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestGuestALatePathTakesOverACutLink(t *testing.T) {
	s := serve(t, portalA, portalB)
	s.target.Multipath = true
	mend := s.cut(portalB)
	d := s.attach(nil)
	s.wantMissing(portalB)
	mend()
	s.awaitRestored("path A, path B, spare A")
	must(t, s.startWrite(d.Path)())

	s.cut(portalA)
	start := time.Now()
	must(t, s.startWrite(d.Path)())
	t.Logf("I/O paused for %s", time.Since(start))
	if time.Since(start) > 20*time.Second {
		t.Error("the pause is too long")
	}
	s.awaitRestored("path A lost, path B, spare B")
	s.wantMissing(portalA)

	s.cut(portalB)
	start = time.Now()
	must(t, s.a.Detach(t.Context(), s.target))
	t.Logf("detached right after a cut in %s", time.Since(start))
}

// Other drivers lose the disk after ctrl_loss_tmo (dell/csm#1459).
func TestGuestIOWaitsForTheOutageAndTheDiskSurvivesIt(t *testing.T) {
	s := serve(t, portalA)
	s.a.cfg.Outage = 8 * time.Second
	d := s.attach(nil)
	start := time.Now()
	s.close(portalA)
	s.awaitLoss()
	if err := s.startWrite(d.Path)(); err == nil || time.Since(start) < s.a.cfg.Outage {
		t.Fatalf("the write returned %v after %s", err, time.Since(start))
	}
	s.open(portalA)
	s.awaitRestored("path A, spare A")
	must(t, s.startWrite(d.Path)())
}

// Other drivers report a dead mount as healthy (simplyblock/simplyblock-csi#439), or cannot find the
// next disk, whose name differs while the old one is open (openebs/mayastor#1777).
func TestGuestASeveredDiskIsReplacedOnlyAfterItsUnmount(t *testing.T) {
	s, dir := serve(t, portalA), t.TempDir()
	d := s.attach(nil)
	realhost.Sh(t, "mkfs.ext4", "-q", d.Path)
	realhost.Sh(t, "mount", "-r", d.Path, dir)
	old := value(os.Open("/dev/" + s.all().disk()))
	defer old.Close()
	wantFault(t, s.a.Detach(t.Context(), s.target), fault.Precondition, "mounted at")
	must(t, s.a.Sever(t.Context(), s.target))
	must(t, s.a.RestorePaths(t.Context(), s.target))
	wantFault(t, s.a.Reachable(t.Context(), s.target), fault.Precondition, "no connection")
	s.wantRefusal(nil, fault.Unavailable, "mounted at")
	realhost.Sh(t, "umount", dir)
	must(t, s.startWrite(s.attach(nil).Path)())
}

// Other drivers confuse disks whose names are reused quickly (fenio/tns-csi#204).
func TestGuestChurnConfusesNoDisks(t *testing.T) {
	volumes := []*served{serve(t, portalA), serve(t, portalA), serve(t, portalB)}
	must(t, inParallel(volumes, func(s *served) error {
		for range 2 {
			d, err := s.a.Attach(t.Context(), s.target, nil)
			if err != nil {
				return err
			}
			if err := errors.Join(s.startWrite(d.Path)(), s.a.Detach(t.Context(), s.target)); err != nil {
				return err
			}
		}
		return nil
	}))
}

func TestGuestATenantsLogicalVolumeEndsWithItsDisk(t *testing.T) {
	s := serve(t, portalA)
	s.attach(nil)
	realhost.Sh(t, "dmsetup", "create", "tenant-data", "--uuid", "LVM-tenant", "--table", "0 2048 linear /dev/"+s.all().disk()+" 0")
	must(t, s.a.Detach(t.Context(), s.target))
	if _, err := s.a.mapper.Get("tenant-data"); err == nil {
		t.Error("the logical volume remains")
	}
}

func TestGuestTheSpareOutlastsAMissingNamespace(t *testing.T) {
	s := serve(t, portalA)
	d := s.attach(nil)
	s.close(portalA)
	s.awaitLoss()
	must(t, os.WriteFile(s.subsystem+"/namespaces/1/enable", []byte("0"), 0))
	s.open(portalA)
	poll.Until(t, "a path without a disk", func() bool { return len(s.all().where(func(c controller) bool { return c.disk != "" })) == 1 })
	wait := s.startWrite(d.Path)
	must(t, os.WriteFile(s.subsystem+"/namespaces/1/enable", []byte("1"), 0))
	s.awaitRestored("path A, spare A")
	must(t, wait())
}

// A controller counts as live for several seconds after its link has failed.
func TestGuestCallsRightAfterACutAreShort(t *testing.T) {
	for _, portal := range []string{portalA, portalB} {
		t.Run(portal, func(t *testing.T) {
			s := serve(t, portalA, portalB)
			s.target.Multipath = true
			afterCut := func(what string, call func() error) {
				s.awaitRestored("path A, path B, spare A")
				defer s.cut(portal)()
				start := time.Now()
				err := call()
				if t.Logf("%s took %s", what, time.Since(start)); err != nil || time.Since(start) > 20*time.Second {
					t.Errorf("%s was too slow or failed: %v", what, err)
				}
			}
			s.attach(nil)
			afterCut("a detach", func() error { return s.a.Detach(t.Context(), s.target) })

			guard := s.a.blockDir(filepath.Base(s.attach(nil).Path))
			must(t, os.Truncate(s.file, 2*volumeBytes))
			realhost.Sh(t, "losetup", "--set-capacity", s.loop)
			afterCut("an expansion", func() error { return s.a.Rescan(t.Context(), s.target) })
			if size := value(number(guard, "size")) * 512; size != 2*volumeBytes {
				t.Errorf("the device has %d bytes", size)
			}
		})
	}
}
