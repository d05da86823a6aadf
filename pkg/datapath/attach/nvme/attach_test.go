package nvme

import (
	"context"
	"errors"
	"os"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nvme/handshake"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestParseAcceptsOnlyThisNodesContext(t *testing.T) {
	names := testConfig().Names
	want := names.Target(serial, publication)
	want.Portals, want.Multipath, want.ReadOnly = []string{"192.0.2.1:4420"}, true, true
	c := volume.PublishContext{
		Protocol: volume.NVMe, NQN: want.NQN, Initiator: want.Initiator, Serial: serial, Portals: want.Portals, Publication: publication,
		Multipath: true, ReadOnly: true, CHAP: volume.CHAPDerived,
	}
	if got, mode, err := names.Parse(c.Map()); err != nil || mode != c.CHAP || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %q, %v", got, mode, err)
	}
	_, _, err := Names{names.Scheme, "other"}.Parse(c.Map())
	wantFault(t, err, fault.Precondition, "--instance")
	c.Portals = []string{"storage.example:4420"}
	_, _, err = names.Parse(c.Map())
	wantFault(t, err, fault.Invalid, "IPV4:PORT")
}

func TestARepeatedAttachOnlyRefreshesTheGuard(t *testing.T) {
	w := newWorld(t, portalA, portalB)
	w.target.ReadOnly = true
	first := w.attach(nil)
	w.resize(4096)
	if again := w.attach(nil); again != first || len(w.options) != 2 {
		t.Fatalf("got %v after %d connects, want %v", again, len(w.options), first)
	}
	w.resize(8192)
	recovered, _ := w.a.TargetOfDevice(253, 3)
	must(t, w.a.Rescan(t.Context(), recovered))
	if got := w.guards[guardName(w.target)].Table; got != (mapper.Table{Sectors: 8192, Target: "delay", Params: "259:1 0 0", IsReadOnly: true}) {
		t.Errorf("the guard's table is %+v", got)
	}
	w.target.ReadOnly = false
	if w.attach(nil); w.disks != 2 {
		t.Error("a guard that drops flushes was reused for writing")
	}
}

func TestAFailedAttachLeavesNothing(t *testing.T) {
	for words, c := range map[string]struct {
		kind    error
		prepare func(*world)
	}{
		"does not respond":          {fault.Unavailable, func(w *world) { w.cut(portalA) }},
		"no such subsystem":         {fault.Precondition, func(w *world) { w.refusal = handshake.ErrUnknownSubsystem }},
		"another volume's disk":     {fault.Precondition, func(w *world) { w.uuid = "other" }},
		"does not use the keys":     {fault.Precondition, func(w *world) { w.requiresKey = false }},
		"cannot authenticate":       {fault.Precondition, func(w *world) { w.onConnect = func() error { return unix.EKEYREJECTED } }},
		"lacks NVMe authentication": {fault.Precondition, func(w *world) { os.Remove(w.root + "/module/nvme_auth") }},
		"nvmeAuthentication: none":  {fault.Precondition, func(w *world) { w.write("", "nvme-fabrics", "instance=-1") }},
		"multipath=Y, or use iSCSI": {fault.Precondition, func(w *world) { w.write("module/nvme_core", "parameters/multipath", "N") }},
		"cannot zero":               {fault.Precondition, func(w *world) { w.write("class/block/dm-3", "queue/write_zeroes_max_bytes", "99999999") }},
		"cannot allocate": {fault.Unavailable, func(w *world) {
			w.onConnect = func() error { return map[int]error{1: unix.ENOMEM}[len(w.options)] }
		}},
	} {
		t.Run(words, func(t *testing.T) {
			w := newWorld(t, portalA)
			w.requiresKey = true
			c.prepare(w)
			w.wantRefusal(credentials, c.kind, words)
			w.wantNothingLeft()
		})
	}
}

func TestDetachWaitsForAnAbandonedConnect(t *testing.T) {
	w := newWorld(t, portalA)
	ctx, cancel := context.WithCancel(t.Context())
	proceed := make(chan error)
	w.onConnect = func() error { cancel(); return <-proceed }
	if _, err := w.a.Attach(ctx, w.target, nil); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	close(proceed)
	must(t, w.a.Detach(t.Context(), w.target))
	if w.wantNothingLeft(); len(w.options) != 1 {
		t.Errorf("Detach has returned after %d connects", len(w.options))
	}
}

func TestADiskInUseIsNeitherRemovedNorReplaced(t *testing.T) {
	for words, use := range map[string]func(*world){
		"mounted at": func(w *world) { w.mounts = []mount.Info{{Major: 253, Minor: 3}} },
		"bound at":   func(w *world) { w.mounts = []mount.Info{{FSType: "devtmpfs", Root: "/dm-3"}} },
		"(open)":     func(w *world) { w.isOpen = true },
	} {
		w := newWorld(t, portalA)
		w.attach(nil)
		use(w)
		wantFault(t, w.a.Detach(t.Context(), w.target), fault.Precondition, words)
		w.cut(portalA)
		_, err := w.a.DetachOrphan(t.Context(), w.target)
		wantFault(t, err, fault.Precondition, words)
		w.wantRefusal(nil, fault.Unavailable, words)
		w.wantRestored("path A lost, spare A lost")

		clear(w.down)
		must(t, w.a.Sever(t.Context(), w.target))
		w.wantRefusal(nil, fault.Unavailable, words)
		w.wantRestored("")
		w.mounts, w.isOpen = nil, false
		w.attach(nil)
	}
}

func TestDetachNeedsAFlushOnlyWhileAPathWorks(t *testing.T) {
	w := newWorld(t, portalA)
	w.attach(nil)
	w.onFlush = func() error { return unix.EIO }
	wantFault(t, w.a.Detach(t.Context(), w.target), fault.Unavailable, "cannot flush")
	w.onFlush = func() error { w.cut(portalA); <-t.Context().Done(); return unix.EIO }
	must(t, w.a.Detach(t.Context(), w.target))
	w.wantNothingLeft()
}

func TestOrphansAreOnlyThisNodes(t *testing.T) {
	w := newWorld(t, portalA)
	w.attach(nil)
	clear(w.guards)
	other := Names{testConfig().Names.Scheme, "other"}.Target("f"+serial[1:], publication)
	w.write("class/nvme-subsystem/nvme-subsys9", "subsysnqn", other.NQN)
	must(t, w.Reload(guardName(other), mapper.Table{}))
	want := []attach.Attachment{{Target: testConfig().Names.Target(serial, publication), Server: "127.0.0.1", Sessions: 1}}
	if got := value(w.a.Attachments(t.Context())); !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v", got)
	}
	if removed := value(w.a.DetachOrphan(t.Context(), want[0].Target)); len(removed) != 2 || len(w.guards) != 1 {
		t.Errorf("removed %v, kept %v", removed, w.guards)
	}
}

func TestARejectedKeyIsTriedOnce(t *testing.T) {
	w, tries := newWorld(t, portalA), 0
	w.requiresKey, w.onConnect = true, func() error { tries++; return unix.EIO }
	if w.wantRefusal(credentials, fault.Precondition, "cannot authenticate"); tries != 1 {
		t.Errorf("the key was tried %d times", tries)
	}
}
