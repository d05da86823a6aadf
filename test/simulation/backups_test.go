package simulation

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/discard"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// This file runs the commands of `tarn backup`, as docs/restore.md describes them.

func (s *site) scopeOf(name, target string) backup.Scope {
	return backup.Scope{Selection: catalog.Selection{Names: []string{name}}, Target: target, AskingCluster: s.cluster.id}
}

func (s *site) backUp(c *claim) {
	h := s.volumeOf(c).host
	run := func() error {
		r, err := h.backups.BackUp(s.ctx(), s.scopeOf(c.uuid, ""), silent)
		return cmp.Or(err, failure(r.Failures))
	}
	if s.hasJustCrashed = s.crashDuring(run); !s.hasJustCrashed {
		s.must(run())
	}
}

// crashInUpload kills the daemon while restic reads a volume.
func (s *site) crashInUpload(c *claim) {
	s.write(c)
	d := s.volumeOf(c)
	d.host.repositories[d.Policy.Backup].During("read", func(context.Context) error {
		d.host.Pool.CutAfter(0, rig.ErrKilled)
		return rig.ErrKilled
	})
	r, err := d.host.backups.BackUp(s.ctx(), s.scopeOf(c.uuid, ""), silent)
	s.note("with a crash: %v", cmp.Or(err, failure(r.Failures)))
	d.host.restart()
	s.hasJustCrashed = true
}

// restore runs the command on the host of the backup's pool, as a router does. It returns the new volume's ID.
func (s *site) restore(req backup.RestoreRequest) (id string, _ error) {
	plan := req
	plan.DryRun = true
	r, err := s.hosts[0].backups.Restore(s.ctx(), plan, silent)
	if err = cmp.Or(err, failure(r.Failures)); err != nil {
		return "", err
	}
	h := s.hosts[0]
	if poolName, _, _ := strings.Cut(r.Backups[0].Volume, "/"); slices.Contains(s.Pools(), poolName) {
		h = s.hostOf(poolName)
	}
	req.Pool, req.Only = h.pool, []string{r.Backups[0].UUID}
	err = s.retried(func() error {
		r, err = h.backups.Restore(s.ctx(), req, silent)
		return cmp.Or(err, failure(r.Failures))
	})
	if err != nil {
		return "", err
	}
	s.audit(s)
	return r.Backups[0].Restored.ID, nil
}

// restoreLast restores a claim's last backup twice, and judges the result. Without as, the volume gets its former ID.
func (s *site) restoreLast(c *claim, as string) dataset {
	best := s.backupOf(c.uuid)
	req := backup.RestoreRequest{Scope: s.scopeOf("shop/"+c.name, best.target)}
	req.As = as
	id, err := s.restore(req)
	if err != nil {
		s.note("the restore refuses: %v", err)
		mayLackTheVolume := c.hasLostItsPool || len(s.hosts) > 1 // the first host plans the restore
		hasSeveralOrigins := s.hasRival() || s.lacksSuccession && s.wasUnnamed
		s.require(!c.isRecordable || c.hasUnrelatedVolumes || hasSeveralOrigins && mayLackTheVolume, needlessRefusal, "%v", err)
		req.Names = []string{best.uuid}
		id, err = s.restore(req)
		s.must(err)
	}
	d, _ := s.live(id)
	s.note("the restore gives %q in %.8s", d.data, d.UUID)
	if req.Names[0] != best.uuid {
		s.judgeRestore(c, best, d.data)
	}
	again, err := s.restore(req)
	s.require(again == id, repeatedRestore, "%s follows %s: %v", again, id, err)
	return d
}

func isTrial(claim string) bool { return strings.HasPrefix(claim, "trial") }

// tryOut writes to a copy under another name, and deletes it.
func (s *site) tryOut(c *claim) {
	trial := &claim{name: s.newName("trial")}
	s.bindByHand(trial, s.restoreLast(c, trial.name).ID.String())
	s.write(trial)
	s.idle()
	s.deleteClaim(trial)
}

// discardTrial backs up a written copy and discards it. The next claim of its name must start empty.
func (s *site) discardTrial(c *claim) {
	trial := &claim{name: s.newName("trial")}
	s.bindByHand(trial, s.restoreLast(c, trial.name).ID.String())
	s.write(trial)
	if isProtected(s, trial) {
		s.backUp(trial)
	}
	d, pv := s.volumeOf(trial), s.release(trial)
	service := discard.Service{Volumes: d.host.Service, Backups: d.host.backups}
	req := discard.Request{Scope: s.scopeOf(d.UUID, ""), Copy: discard.Copy{Volume: pv.VolumeID}}
	var err error
	if req.Copy, err = service.Plan(s.ctx(), req); err != nil { // such as in a full pool
		s.note("the discard refuses: %v", err)
		s.reclaim(pv)
		return
	}
	result, err := service.Discard(s.ctx(), req)
	s.must(cmp.Or(err, failure(result.Warnings)))
	delete(s.cluster.pvs, pv.Name)
	s.discarded[d.UUID] = time.Now()
	s.releasePromises(func(p promised, _ time.Time) bool { return p.uuid == d.UUID })

	next := &claim{name: trial.name}
	s.apply(next, "")
	s.require(next.data == "", wrongData, "%s has %q from the discarded copy", next.name, next.data)
	s.deleteClaim(next)
}

// restoreOldest makes a copy for the claim from the oldest backup of its volume.
func (s *site) restoreOldest(c *claim) string {
	oldest := s.oldestBackup(c)
	req := backup.RestoreRequest{Scope: s.scopeOf(c.uuid, oldest.target), At: oldest.Time}
	req.As = c.name
	id, err := s.restore(req)
	s.must(err)
	d, _ := s.live(id)
	s.note("the restore gives %q in %.8s", d.data, d.UUID)
	s.older[d.UUID] = map[string]bool{oldest.Data: true}
	s.require(d.data == oldest.data, wrongRestore, "the restore has %q instead of %q", d.data, oldest.data)
	return id
}

// replace binds a copy by hand, as the manual of version 0.5.0 has described. If goesBack is true, the user dislikes the result.
func (s *site) replace(c *claim, goesBack bool) {
	id := s.restoreOldest(c)
	s.idle()
	unwanted := s.release(c)
	s.bindByHand(c, id)
	s.idle()
	if original := unwanted; goesBack {
		unwanted = s.release(c)
		delete(s.cluster.pvs, original.Name)
		s.bindByHand(c, original.VolumeID)
	}
	s.reclaim(unwanted)
}

// replaceAndLook replaces a claim's data, and then reads the old volume through another claim.
func (s *site) replaceAndLook(c *claim) {
	id := s.restoreOldest(c)
	old := s.release(c)
	s.bindByHand(c, id)
	s.stopPod(c)
	delete(s.cluster.pvs, old.Name)
	reader := &claim{name: s.newName("trial")}
	s.bindByHand(reader, old.VolumeID)
	s.deleteClaim(reader)
}

// replaceWithoutBackups stands for a first backup that takes days. The new volume depends on the backup that it was made from.
func (s *site) replaceWithoutBackups(c *claim) {
	id := s.restoreOldest(c)
	s.must(s.hostOf(id).Modify(s.ctx(), id, map[string]string{"backup": "none"}))
	s.release(c)
	s.bindByHand(c, id)
}

func (s *site) forget() {
	s.isForgetting = true
	for _, target := range targets {
		s.must(s.retried(func() error { return s.forgetIn(target) }))
	}
	s.audit(s)
	s.isForgetting = false
}

// forgetIn confirms what the command lists for the namespace. The command may refuse to list anything.
func (s *site) forgetIn(target string) error {
	req := backup.ForgetRequest{Scope: backup.Scope{Selection: catalog.Selection{Namespace: "shop"}, Target: target, AskingCluster: s.cluster.id}}
	plan, err := s.hosts[0].backups.Forget(s.ctx(), req, silent)
	s.note("%s lists %d backups: %v %q", target, len(plan.Backups), err, plan.Warnings)
	if len(plan.Backups) == 0 {
		return nil
	}
	for _, b := range plan.Backups {
		req.Confirmed = append(req.Confirmed, b.ID)
	}
	req.Apply = true
	r, err := s.hosts[0].backups.Forget(s.ctx(), req, silent)
	return cmp.Or(err, failure(r.Failures))
}

// interruptUpload turns a claim's backups off during an upload, and on again once that upload has had time to end.
func (s *site) interruptUpload(c *claim) {
	s.write(c)
	d := s.volumeOf(c)
	h, target := d.host, d.Policy.Backup
	_, resume := h.repositories[target].Stall("read")
	resume = sync.OnceFunc(resume)
	var upload sync.WaitGroup
	defer upload.Wait()
	defer resume()
	upload.Go(func() { _, _ = h.backups.BackUp(s.ctx(), s.scopeOf(c.uuid, target), silent) }) // it is meant to fail
	time.Sleep(10 * time.Second)
	s.must(h.Modify(s.ctx(), d.ID.String(), map[string]string{"backup": "none"}))
	resume()
	synctest.Wait()
	upload.Wait()
	s.require(s.backupOf(c.uuid).data != c.data, unwantedBackup, "%s has a backup with %q", c.name, c.data)
	s.must(h.Modify(s.ctx(), d.ID.String(), map[string]string{"backup": target}))
}
