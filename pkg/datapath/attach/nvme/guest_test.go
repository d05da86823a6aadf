//go:build guest

package nvme

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestGuestTheGuardPassesAllButZeroing(t *testing.T) {
	s := serve(t, portalA)
	d := s.attach(nil)
	guard := s.a.blockDir(strings.TrimPrefix(d.Path, "/dev/"))
	if found, ok := s.a.TargetOfDevice(int(d.Major), int(d.Minor)); !ok || found.NQN != s.target.NQN {
		t.Errorf("the device belongs to %+v", found)
	}
	flushes := func() string {
		return strings.Fields(value(attribute(s.a.blockDir(strings.TrimPrefix(s.loop, "/dev/")), "stat")))[15]
	}
	before := flushes()
	must(t, s.startWrite(d.Path)())
	if flushes() == before || value(attribute(guard, "queue/fua")) != "1" {
		t.Error("the guard drops flushes or FUA")
	}

	erases := func(args ...string) bool {
		f := value(os.OpenFile(s.file, os.O_WRONLY, 0))
		defer f.Close()
		value(f.WriteAt([]byte("old"), 20<<20))
		realhost.Sh(t, "blkdiscard", append(args, "--force", "--length=33M")...)
		return s.stored(20 << 20)[0] == 0
	}
	if !erases(d.Path) || !erases("--zeroout", d.Path) {
		t.Error("old data remains")
	}

	must(t, os.Truncate(s.file, 2*volumeBytes))
	realhost.Sh(t, "losetup", "--set-capacity", s.loop)
	realhost.Sh(t, "blockdev", "--setro", d.Path)
	must(t, s.a.Rescan(t.Context(), s.target))
	if size := value(number(guard, "size")) * 512; size != 2*volumeBytes || s.startWrite(d.Path)() == nil {
		t.Errorf("after a rescan, the device has %d bytes or has lost its read-only flag", size)
	}

	must(t, s.a.removeGuard(t.Context(), value(s.a.attachment(s.target))))
	t.Logf("zeroing works without the guard: %v", erases("--zeroout", "/dev/"+s.all().disk()))
	s.target.ReadOnly = true
	d = s.attach(nil)
	realhost.Sh(t, "blockdev", "--setrw", d.Path)
	if s.startWrite(d.Path)() == nil {
		t.Error("a read-only target accepts writes")
	}
	before = flushes()
	if must(t, s.a.driver.flush(d.Path)); flushes() != before {
		t.Error("a read-only guard passes flushes")
	}
}

// Other drivers lose their disks when the storage host restarts (democratic-csi/democratic-csi#496).
func TestGuestIOOutlastsARefusedReconnectAndAMove(t *testing.T) {
	s := serve(t, portalA)
	s.target.Pool = "tank"
	move := s.follow()
	move(portalA)
	d := s.attach(nil)
	refusals := func() int {
		return strings.Count(realhost.Sh(t, "dmesg"), "Connect Invalid Data Parameter, subsysnqn \""+s.target.NQN)
	}
	s.close(portalA)
	s.awaitLoss()
	wait := s.startWrite(d.Path)
	poll.Until(t, "a refused reconnect", func() bool { return refusals() > 1 || !strings.Contains(s.layout(), "path") })
	if s.all().disk() == "" {
		t.Fatal("the refusal has deleted the disk")
	}
	t.Logf("after the refusal: %s", s.layout())
	s.open(portalA)
	s.awaitRestored("path A, spare A")
	must(t, wait())

	move()
	s.close(portalA)
	s.awaitLoss()
	wait = s.startWrite(d.Path)
	s.open(portalB)
	move(portalB)
	must(t, wait())
	s.awaitRestored("path B, spare B")

	s.close(portalB)
	s.awaitLoss()
	wait = s.startWrite(d.Path)
	start := time.Now()
	must(t, s.a.Detach(t.Context(), s.target))
	t.Logf("detached without a path in %s", time.Since(start))
	if wait() == nil {
		t.Error("a write without a path has succeeded")
	}
	s.wantRefusal(nil, fault.Precondition, "no such subsystem")
}

func TestGuestKeysAreUsedOrRefused(t *testing.T) {
	s := serve(t, portalA)
	if _, err := os.Stat(s.host + "/dhchap_key"); err != nil {
		s.wantRefusal(credentials, fault.Precondition, "lacks NVMe authentication")
		return
	}
	s.wantRefusal(credentials, fault.Precondition, "does not use the keys")
	host, target := credentials.NVMeKeys()
	must(t, errors.Join(os.WriteFile(s.host+"/dhchap_key", []byte(host), 0), os.WriteFile(s.host+"/dhchap_ctrl_key", []byte(target), 0)))
	s.wantRefusal(nil, fault.Precondition, "cannot authenticate")
	if !testing.Short() { // each can take a minute
		wrongNode, wrongHost := *credentials, *credentials
		wrongNode.Password, wrongHost.MutualPassword = "wrong", "wrong"
		s.wantRefusal(&wrongNode, fault.Precondition, "cannot authenticate")
		s.wantRefusal(&wrongHost, fault.Precondition, "cannot authenticate")
	}
	s.wantNothingLeft()

	d := s.attach(credentials)
	s.close(portalA)
	s.awaitLoss()
	s.open(portalB)
	s.target.Portals = []string{portalB}
	s.awaitRestored("path B, spare B")
	must(t, s.startWrite(d.Path)())
	if strings.Contains(realhost.Sh(t, "dmesg"), "DHHC-1") {
		t.Error("the kernel has logged a key")
	}
}
