package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// This file lets a router divide a restore among its hosts. Each host names the backups that it would use, and then
// restores those that the router assigns to it.

// Choice is the backup from which a host would restore a claim.
type Choice struct {
	Claim string `json:"claim"`
	// Rivals has the UUIDs of the claim's volumes among which the host has chosen.
	Rivals []string `json:"rivals"`
	// Names has the names in the request that select one of those volumes.
	Names []string `json:"names,omitempty"`
	// Backup is nil if the host cannot choose, and Refusal is then the reason.
	Backup  *catalog.Backup `json:"backup,omitempty"`
	Refusal string          `json:"refusal,omitempty"`
	// IsBegun is true if this host has an unfinished restore of Backup.
	IsBegun bool `json:"begun,omitempty"`
	// Warnings has the doubts about Backup, and Prepared the result of catalog.View.Prepare. Neither leaves the host.
	Warnings []string      `json:"-"`
	Prepared record.Choice `json:"-"`
}

// Choose returns the choices that Restore would make. A name without backups is no error, because another host may
// have them.
func (s *Service) Choose(ctx context.Context, req RestoreRequest, progress Progress) (list []Choice, _ error) {
	t, err := s.findOne(req.Target)
	if err != nil {
		return nil, err
	}
	v, err := s.viewToRestore(ctx, t, req, progress)
	if err != nil {
		return nil, err
	}
	if err := s.readAttempts(ctx, &req); err != nil {
		s.cfg.Log.WithError(err).Warn("cannot read the unfinished restores")
	}
	for _, rivals := range catalog.ByClaim(v.Restorable(req.Selection)) {
		var r Result
		c := Choice{Claim: rivals[0].Newest().Label()}
		if chosen := r.choose(v, [][]catalog.Series{rivals}, req); len(chosen) > 0 {
			c.Backup, c.Warnings, c.Prepared = &chosen[0], r.Warnings, v.Prepare(chosen[0], chosen[0].Owner)
			begun, _ := req.Attempts.Continue(catalog.Series{{Backup: chosen[0]}}, req.Options)
			c.IsBegun = req.isRepeatable() && len(begun) > 0
		}
		c.Refusal = strings.Join(r.Failures, "; ")
		for _, series := range rivals {
			b := series.Newest()
			c.Rivals = append(c.Rivals, b.UUID)
			for _, part := range req.Parts() {
				if part.Matches(b.Volume, b.UUID, b.Owner) {
					c.Names = append(c.Names, part.Names...)
				}
			}
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, v.CheckComplete()
	}
	return list, nil
}

// Pin keeps the first choice of a restore. A later dry run then lists the same backups, even if newer ones exist.
type Pin struct {
	once   sync.Once
	chosen []catalog.Backup
	doubts Result
}

func (r *Result) choosePinned(v catalog.View, claims [][]catalog.Series, req RestoreRequest) []catalog.Backup {
	pin := cmp.Or(req.Pin, &Pin{})
	pin.once.Do(func() { pin.chosen = pin.doubts.chooseAssigned(v, claims, req) })
	r.Failures, r.Warnings = append(r.Failures, pin.doubts.Failures...), append(r.Warnings, pin.doubts.Warnings...)
	return pin.chosen
}

// chooseAssigned is like choose, but keeps to req.Only.
func (r *Result) chooseAssigned(v catalog.View, claims [][]catalog.Series, req RestoreRequest) []catalog.Backup {
	if len(req.Only) == 0 {
		return r.choose(v, claims, req)
	}
	claims = slices.DeleteFunc(claims, func(rivals []catalog.Series) bool {
		hasBackups := slices.ContainsFunc(rivals, func(s catalog.Series) bool { return slices.Contains(req.Only, s[0].UUID) })
		isChosen := slices.ContainsFunc(v.ChoicesOf(rivals[0].Newest().Owner, req.At), func(c catalog.Chosen) bool { return slices.Contains(req.Only, c.UUID) })
		return !hasBackups && !isChosen
	})
	chosen := slices.DeleteFunc(r.choose(v, claims, req), func(b catalog.Backup) bool { return !slices.Contains(req.Only, b.UUID) })
	if lacking := len(req.Only) - len(chosen); lacking > 0 {
		r.fail(fmt.Errorf("the backups of %d claims have changed since the command began: repeat it", lacking))
	}
	return chosen
}
