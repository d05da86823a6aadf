package nvme

import (
	"context"
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nvme/handshake"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestALatePathGetsTheSameKeys(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.target.Multipath, w.requiresKey = true, true
	w.cut(portalA)
	w.attach(credentials)
	w.wantRestored("path B, spare B")
	w.wantMissing(portalA)
	clear(w.down)
	w.wantRestored("path A, path B, spare B")
	w.wantMissing()
	host, target := credentials.NVMeKeys()
	for i, o := range w.options {
		if o[hostKey] != host || o[controllerKey] != target || o["ctrl_loss_tmo"] != "-1" || o["fast_io_fail_tmo"] != "600" {
			t.Errorf("connect %d has the options %v", i, o)
		}
	}
	if mode := value(os.Stat(w.all()[0].dir + "/" + hostKey)).Mode(); mode != 0o600 {
		t.Errorf("a key has the mode %v", mode)
	}
}

func TestALostSpareIsReplacedDespiteReusedIDs(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.target.Multipath = true
	w.attach(nil)
	w.cut(portalA)
	w.wantRestored("path A lost, path B, spare B")
	if len(w.ids) != 2 {
		t.Errorf("the target has the controllers %v", w.ids)
	}
}

func TestASinglePathChangesToAPortalThatResponds(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.attach(nil)
	w.wantRestored("path A, spare A")
	w.wantMissing()
	w.cut(portalA)
	w.wantRestored("path B, spare B")
}

func TestTheSpareOutlastsARefusalEvenWithoutARecord(t *testing.T) {
	w := newWorld(t, portalA)
	w.attach(nil)
	w.target, _ = w.a.TargetOfDevice(253, 3)
	w.cut(portalA)
	clear(w.down)
	w.refusal = handshake.ErrUnknownSubsystem
	must(t, w.a.delete(w.all()[:1]))
	wantFault(t, w.a.RestorePaths(t.Context(), w.target), fault.Precondition, "no such subsystem")
	wantFault(t, w.a.Reachable(t.Context(), w.target), fault.Unavailable, "lost")
	w.refusal = nil
	w.wantRestored("path A, spare A")
}

func TestAMoveKeepsTheOldControllersUntilANewPathWorks(t *testing.T) {
	w := newWorld(t, portalA)
	w.target.Pool = "tank"
	w.attach(nil)
	move := w.follow()
	w.cut(portalA)
	w.cut(portalB)
	move()
	w.wantRestored("spare A lost, spare A lost")
	move(portalB)
	w.wantRestored("spare A lost, spare A lost")
	unlock := w.lock()
	clear(w.down)
	unlock()
	poll.Retry(t, "the new path", func() error { return w.a.Reachable(t.Context(), w.target) })
	w.wantRestored("path B, spare B")
	if got := w.options[2]["fast_io_fail_tmo"]; got != "3600" {
		t.Errorf("I/O waits for %s seconds", got)
	}
}

func TestASessionIsLostOnlyWithItsLastPath(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.target.Multipath = true
	w.attach(nil)
	for want, portal := range w.target.Portals {
		w.cut(portal)
		if got := value(w.a.Attachments(t.Context()))[0]; got.Lost != want {
			t.Errorf("after the loss of %s: %+v", portal, got)
		}
	}
}

func TestARestartDoesNotReturnToTheRecordedHost(t *testing.T) {
	w := newWorld(t, portalB)
	w.attach(nil)
	w.target.Pool, w.target.Portals = "tank", []string{portalA}
	w.wantRestored("path B, spare B")
}

func TestASilentPathDelaysNoRescan(t *testing.T) {
	for _, portal := range []string{portalA, portalB} {
		w := newWorld(t, portalA, portalB)
		w.target.Multipath = true
		w.attach(nil)
		w.silence(portal)
		w.resize(4096)
		ctx, cancel := context.WithTimeout(t.Context(), poll.DefaultLimit)
		err := w.a.Rescan(ctx, w.target)
		cancel()
		if got := w.guards[guardName(w.target)].Table.Sectors; err != nil || got != 4096 {
			t.Errorf("without %s, the guard has %d sectors: %v", portal, got, err)
		}
	}
}

func TestARescanFailsIfNoPathResponds(t *testing.T) {
	w := newWorld(t, portalA)
	w.attach(nil)
	w.silence(portalA)()
	wantFault(t, w.a.Rescan(t.Context(), w.target), fault.Unavailable, "cannot read the size")
}

func TestASilentPathIsMarkedAsLostBeforeItsDeletion(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.target.Multipath = true
	w.attach(nil)
	w.silence(portalB)()
	must(t, w.a.Detach(t.Context(), w.target))
	w.wantNothingLeft()
}
