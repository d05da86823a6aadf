package replica_test

import (
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakestream"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestRoundsFollowARebind(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("disk-1")
	a.write("disk-1", "orders")
	a.snapshot("disk-1@s")
	a.sync()
	deleted := a.trash("disk-1")
	a.sync()
	const claim = `tarn:name="disk-2" tarn:cluster={"cluster":"new"}`
	note := volume.PropEvicted + volume.NewUUID() + `={"volume":"tank/gone"}`
	a.set(deleted+"@s", "tarn:volume=disk-1")
	a.set(deleted, claim+" tarn:generation=rebound")
	a.rename(deleted, "disk-2")
	a.set(record.IncomingDir, note)
	a.sent = nil
	a.sync()
	if slices.ContainsFunc(a.sent, func(s zfs.SendSpec) bool { return s.From == "" }) {
		t.Errorf("the volume was copied again: %+v", a.sent)
	}
	b.wantValues(b.child("disk-2"), "tarn:generation=rebound")
	a.isOff.Store(true)
	b.must(b.pool.Promote(t.Context()))
	b.must(b.pool.CheckComplete(t.Context()))
	b.wantData("disk-2", "orders")
	b.wantValues(b.child("disk-2"), claim)
	b.wantValues(b.child("disk-2@s"), "tarn:volume=disk-1")
	b.wantValues(b.child(record.IncomingDir), note)
}

func TestOnlyANewPoolNeedsAnAnswerFromItsStandby(t *testing.T) {
	a, b := newFakeHosts(t)
	b.isOff.Store(true)
	wantError(t, a.pool.CheckComplete(t.Context()), "may have an earlier copy")
	b.isOff.Store(false)
	a.must(a.pool.CheckComplete(t.Context()))
	a.create("v")
	a.sync()
	b.isOff.Store(true)
	b.stop()
	a.must(a.pool.CheckComplete(t.Context()))
}

func TestReplacedPoolGivesNoDefiniteAnswer(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("v")
	a.sync()
	a.stop()
	a.storage = fakestream.New("tank")
	a.must(a.Create(t.Context(), zfs.Spec{Name: a.parent, Properties: settings("tarn:driver=" + rig.Driver)}))
	a.start()
	h := source.New(t.Context(), source.Config{Volumes: rig.New(t).Service, Replicas: a.service, Patience: time.Minute})
	wantSilence := func(cause string) {
		t.Helper()
		for _, search := range []source.Search{source.FindThoroughly, source.List} {
			_, err := h.Ask(t.Context(), source.Query{Search: search, Pool: "tank"})
			wantError(t, err, cause)
		}
	}
	wantSilence("tarn pool promote tank")
	b.stop()
	wantSilence("may have an earlier copy")
}
