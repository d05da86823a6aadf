package simulation

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// outgrowStandby lets a pod replace over half of the pool's data while no round arrives. Both versions do not fit.
// Each write ends just below the floor, and the daemon's loops run in between. The standby then returns, but gets no round yet.
func (s *site) outgrowStandby() {
	s.releasePromises(isTemporary)
	h, name := s.hosts[0], s.newName("churner")
	v, dataset := h.MustCreate(rig.Sized(rig.Request(name, volume.NFS), 2*poolBytes, 0)), rig.Parent+"/"+name
	dataBytes := s.freeBytes(h) * 3 / 5
	s.must(h.Pool.Write(dataset, dataBytes))
	s.updateStandby()
	s.standby.stop()
	s.note("without the standby: %v", h.link.pool.Sync(s.ctx()))
	s.must(h.Reconcile(s.ctx()))
	s.must(h.Pool.Erase(dataset))
	for left := dataBytes; left > 0; {
		bytes := min(left, s.freeBytes(h)-room.Floor(poolBytes)+writeBytes)
		s.require(bytes > 0, heldSpace, "pool %s stays below its floor, and has the snapshots %q", h.pool, h.snapshotsOf(dataset))
		s.must(h.Pool.Write(dataset, bytes))
		left -= bytes
		checkSpace := func() error { return h.link.pool.CheckSpace(s.ctx()) }
		if s.crashDuring(checkSpace) {
			s.must(h.Reconcile(s.ctx()))
			s.must(h.link.pool.Check(s.ctx()))
		}
		s.must(checkSpace())
	}
	hasShed := len(h.snapshotsOf(dataset)) == 0
	s.require(!hasShed || !h.hasOrdinaryTrash(), heldSpace, "pool %s has given up the standby's snapshots before its trash", h.pool)
	s.require(hasShed == h.reportsFullWayBack(), heldSpace, "pool %s has the snapshots %q, and reports %q", h.pool, h.snapshotsOf(dataset), h.link.pool.Status().Concerns)
	s.must(h.Delete(s.ctx(), v.ID))
	s.standby.restart()
}

// hasOrdinaryTrash ignores the volumes that a claim may need.
func (h *host) hasOrdinaryTrash() bool {
	return slices.ContainsFunc(h.datasets(), func(d dataset) bool { return d.isInTrash && !d.IsGuarded() })
}

func (h *host) reportsFullWayBack() bool {
	return slices.ContainsFunc(h.link.pool.Status().Concerns, func(text string) bool { return strings.Contains(text, "is a full copy") })
}
