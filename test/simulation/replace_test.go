package simulation

import (
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
)

// This file follows "Replace a claim's data" in docs/restore.md.

// replaceInPlace gives the claim the oldest backup of its volume.
func (s *site) replaceInPlace(c *claim) {
	oldest := s.oldestBackup(c)
	d := s.exchange(c, replace.Request{Scope: s.scopeOf("", oldest.target), From: c.uuid, At: oldest.Time, TypedAt: oldest.Time.String()})
	s.older[d.UUID] = map[string]bool{oldest.Data: true}
	s.require(d.data == oldest.data, wrongRestore, "the replacement has %q instead of %q", d.data, oldest.data)
}

func (s *site) undoReplacement(c *claim) {
	former := s.datasets()[c.replaced]
	d := s.exchange(c, replace.Request{Undo: true})
	s.require(d.UUID == former.UUID && d.data == former.data, wrongRestore, "the way back gives %q instead of %q", d.data, former.data)
}

// canUndo reports whether the trash still has the volume that the claim's present one has replaced, under the same ID.
func canUndo(s *site, c *claim) bool {
	former, exists := s.datasets()[c.replaced]
	return s.exists(c) && exists && former.isInTrash && former.Trash != nil && former.ID == c.id
}

// oldestBackup returns the backup that --at selects with the time of the volume's first one. If a host's clock is behind, that is a later one.
func (s *site) oldestBackup(c *claim) stored {
	own := slices.DeleteFunc(s.backups(), func(b stored) bool { return b.UUID != c.uuid })
	first := own[len(own)-1]
	return own[slices.IndexFunc(own, func(b stored) bool { return b.target == first.target && !b.Time.After(first.Time) })]
}

// exchange runs the command, and starts the pod again.
func (s *site) exchange(c *claim, req replace.Request) dataset {
	before := s.volumeOf(c)
	req.Volumes, s.exchanged[before.UUID] = []string{before.ID.String()}, time.Now()
	service := func() replace.Service {
		return replace.Service{Volumes: before.host.Service, Backups: before.host.backups}
	}
	s.stopPod(c)
	s.must(s.retried(func() error {
		items, err := service().Plan(s.ctx(), req, true, silent)
		confirmed := replace.Confirmed{Request: req, Items: items}
		if err == nil {
			err = service().Restore(s.ctx(), confirmed, silent)
		}
		if err == nil {
			items, err = service().Exchange(s.ctx(), confirmed, silent)
		}
		if err == nil && items[0].IsPending() {
			return errors.New("the volume is still published")
		}
		return err
	}))
	d := s.volumeOf(c)
	s.note("%s has %q in %.8s", c.name, d.data, d.UUID)
	s.audit(s)
	s.promise(before.UUID, "")
	s.releasePromises(func(p promised, _ time.Time) bool { return p.uuid == before.UUID && p.snapshot != "" })
	s.use(c, d)
	c.replaced, s.hasExchanged = before.UUID, true
	s.startPod(c)
	return d
}
