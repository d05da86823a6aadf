package simulation

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// This file causes the losses that the manual names, and follows its steps for each.

func (s *site) loseCluster() { s.rebuildCluster(false) }

// rebuildCluster applies the manifests to a new cluster. With hasLeftovers, they still have the annotations with which
// the claims were created.
func (s *site) rebuildCluster(hasLeftovers bool) {
	manifests, lost := s.existingClaims(), s.cluster
	s.newCluster()
	for _, c := range manifests {
		o := &claimObject{uid: s.newName("uid")}
		if old := lost.claims[c.name]; hasLeftovers && old.annotation != "" && !old.isAnswered {
			o.annotation, o.isLeftover = old.annotation, true
		}
		s.create(c, o)
	}
}

// replaceHosts leaves empty pools with the same names. The user repairs the connection to the repository too.
func (s *site) replaceHosts() {
	s.lateRequest, s.wasLostUnaware = nil, s.wasLostUnaware || s.mayHaveUnseenCopy
	if s.standby != nil {
		s.standby.stop()
		s.standby = nil
	}
	for i, h := range s.hosts {
		h.stop()
		s.hosts[i] = newHost(s, h.pool)
	}
	s.setOffline(false)
	s.releasePromises(func(promised, time.Time) bool { return true })
	for _, c := range s.claims {
		c.hasLostItsPool = true
	}
}

func (s *site) loseSite() {
	s.replaceHosts()
	s.loseCluster()
}

// loseSiteAndStartEmpty follows "After an empty start". The user never means the empty volumes.
func (s *site) loseSiteAndStartEmpty() {
	manifests := s.existingClaims()
	s.replaceHosts()
	s.newCluster()
	s.lacksRebind = true
	for _, c := range manifests {
		s.cluster.claims[c.name] = &claimObject{uid: s.newName("uid")}
		s.must(s.retried(func() error { return s.provision(c) }))
	}
	s.lacksRebind = false
	s.audit(s)
	s.idle()
	for _, c := range manifests {
		c.hasUnrelatedVolumes = true
		s.recreate(c)
	}
}

// loseHosts restores the volumes for the claims that the cluster still has.
func (s *site) loseHosts() {
	s.replaceHosts()
	s.dropLostPVs()
	for _, c := range s.existingClaims() {
		s.stopPod(c)
		if !s.backupOf(c.uuid).exists {
			s.recreate(c)
			continue
		}
		d, wanted := s.restoreLast(c, ""), s.cluster.volumeOf(c.name)
		s.require(d.ID.String() == wanted || !c.isRecordable, brokenClaim, "%s needs %s, but the restore has made %s", c.name, wanted, d.ID)
		if d.ID.String() != wanted {
			s.reclaim(s.release(c))
			s.bindByHand(c, d.ID.String())
			continue
		}
		s.use(c, d)
		s.startPod(c)
	}
}

// dropLostPVs deletes the released PersistentVolumes that have no volume.
func (s *site) dropLostPVs() {
	for name, pv := range s.cluster.pvs {
		if _, exists := s.live(pv.VolumeID); pv.IsRetained && !exists {
			delete(s.cluster.pvs, name)
		}
	}
}

func (s *site) recreate(c *claim) {
	s.deleteClaim(c)
	s.apply(c, "")
}

func (s *site) addStandby() {
	s.standby = newHost(s, s.hosts[0].pool)
	pair(s.hosts[0], s.standby)
	s.updateStandby()
}

// promote loses the first host. A claim whose volume the standby lacks is recreated.
func (s *site) promote() {
	lost, before := s.hosts[0], s.datasets()
	lost.stop()
	s.lateRequest = nil
	s.hosts[0], s.standby = s.standby, nil
	s.must(s.hosts[0].link.pool.Promote(s.ctx()))
	s.hosts[0].link = nil
	s.hosts[0].restart()
	s.setOffline(false)
	s.releasePromises(func(p promised, _ time.Time) bool { return before[p.uuid].host == lost })
	s.dropLostPVs()
	for _, c := range s.claims {
		c.hasLostItsPool = c.hasLostItsPool || before[c.uuid].host != s.hosts[len(s.hosts)-1] || len(s.hosts) == 1
	}
	for _, c := range s.existingClaims() {
		s.stopPod(c)
		d, exists := s.live(s.cluster.volumeOf(c.name))
		if !exists {
			s.recreate(c)
			continue
		}
		s.require(slices.Contains(s.states[d.UUID], d.data), wrongData, "the standby gives %s %q, which it never had", c.name, d.data)
		c.hasUnrelatedVolumes = c.hasUnrelatedVolumes || d.UUID != c.uuid // the standby has missed an exchange
		s.use(c, d)
		s.checkBackupAhead(c, d)
		s.startPod(c)
	}
}

// checkBackupAhead requires a problem if a promoted volume lacks the data of its last backup.
func (s *site) checkBackupAhead(c *claim, promoted dataset) {
	last, states := s.backupOf(c.uuid), s.states[c.uuid]
	isBehind := last.uuid == c.uuid && last.target == promoted.Policy.Backup && slices.Index(states, last.data) > slices.Index(states, promoted.data)
	if isBehind && !promoted.LastBackup().IsZero() {
		s.idle()
		s.require(!s.volumeOf(c).BackupAhead().IsZero(), silentLoss, "%s has %q, but its backup has %q", c.name, promoted.data, last.data)
	}
}

// migrate exchanges the roles of the first host and its standby, under running pods.
func (s *site) migrate() {
	from := s.hosts[0]
	s.lateRequest = nil
	survey, err := from.link.pool.Migrate(s.ctx(), replica.MigrateRequest{Pool: from.pool, To: from.link.other.address.String(), MaxPause: time.Minute}, func(replica.Progress) {})
	s.must(cmp.Or(err, failure(survey.Obstacles)))
	s.hosts[0], s.standby = s.standby, from
	s.setOffline(s.isOffline)
	for _, c := range s.existingClaims() {
		d := s.volumeOf(c)
		s.require(d.data == c.data, wrongData, "the migration gives %s %q instead of %q", c.name, d.data, c.data)
	}
}

// fillPools lets a pod write until the trash is empty, and then deletes its volume. Each write ends just below the
// pool's floor, which an eviction must restore.
func (s *site) fillPools() {
	s.releasePromises(isTemporary)
	floor := room.Floor(poolBytes)
	for _, h := range s.hosts {
		s.must(h.Reconcile(s.ctx())) // a pool takes longer to fill than the daemon does to measure its trash
		name := s.newName("filler")
		v := h.MustCreate(rig.Sized(rig.Request(name, volume.NFS), 2*poolBytes, 0))
		for s.trashOf(h) > 0 && s.freeBytes(h) >= floor {
			s.must(h.Pool.Write(rig.Parent+"/"+name, s.freeBytes(h)-floor+writeBytes))
			s.must(h.Trash().CheckHeadroom(s.ctx(), h.servedPool()))
		}
		s.require(s.trashOf(h) == 0, noEviction, "pool %s has %d bytes free, and %d volumes in its trash", h.pool, s.freeBytes(h), s.trashOf(h))
		s.must(h.Delete(s.ctx(), v.ID))
	}
}

func (s *site) freeBytes(h *host) int64 {
	free, err := h.Pool.Available(s.ctx(), rig.Parent)
	s.must(err)
	return free
}

func (s *site) trashOf(h *host) int {
	return len(slices.DeleteFunc(h.datasets(), func(d dataset) bool { return !d.isInTrash }))
}

func (s *site) emptyTrash() {
	s.releasePromises(func(p promised, until time.Time) bool { return p.snapshot == "" && isTemporary(p, until) })
	all := s.datasets()
	for _, c := range s.claims {
		c.hasLostItsPool = c.hasLostItsPool || all[c.uuid].isInTrash
	}
	for _, h := range s.hosts {
		for _, e := range h.Trash().List(s.ctx()).Entries {
			s.must(h.Trash().Discard(s.ctx(), e))
		}
	}
}

// windUp stops the faults, lets each claim return once more, and then requires that all volumes can be removed.
func (w *world) windUp() {
	w.trace = append(w.trace, time.Now().Format("Jan 2 15:04 ")+"all sites wind up")
	for _, s := range w.allSites() {
		s.deleteAll()
	}
	// The trash postpones an overdue volume once, and once more if a claim has held it.
	for _, pause := range []time.Duration{0, keepDeleted + 2*day, keepDeleted + 2*day, time.Hour} {
		time.Sleep(pause)
		for _, s := range w.allSites() {
			s.idle()
		}
	}
	for _, s := range w.allSites() {
		for _, h := range s.hosts {
			w.require(len(h.Datasets()) == 0, leak, "pool %s of %s still has %q", h.pool, s.name, h.Datasets())
			for _, k := range h.servers {
				writers := k.takeAdmitted()
				w.require(len(writers) == 0, leak, "pool %s of %s still admits %+v", h.pool, s.name, writers)
			}
		}
	}
}

func (s *site) deleteAll() {
	s.crashAfter, s.hasJustCrashed = 0, false
	s.setOffline(false)
	s.reconnectAll()
	for _, name := range claimNames {
		if c := s.claims[name]; c.uuid != "" && !s.exists(c) {
			s.apply(c, "")
		}
	}
	for _, d := range s.datasets() {
		if !d.isInTrash {
			for _, node := range nodes {
				s.must(d.host.Unpublish(s.ctx(), d.ID.String(), node))
			}
			s.must(d.host.Delete(s.ctx(), d.ID.String()))
		}
	}
	s.releasePromises(func(promised, time.Time) bool { return true })
}
