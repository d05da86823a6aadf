package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

// CheckDeletable returns an error for an append-only target.
func (t *Target) CheckDeletable() error {
	if t.AppendOnly {
		return fault.New(fault.Precondition, "backup target %s is append-only: run this command on a machine that may delete from it", t.Name)
	}
	return nil
}

// Remove applies catalog.Catalog.Remove. An interruption leaves all other backups intact. Only a prune frees the space.
func (t *Target) Remove(ctx context.Context, c *catalog.Catalog, ids []string, damaged bool) error {
	plan, err := c.Remove(ids, damaged)
	if err != nil {
		return err
	}
	for _, r := range plan.Save {
		if err := t.Save(ctx, r); err != nil {
			return err
		}
	}
	if len(plan.LastData) > 0 {
		id, err := t.save(ctx, catalog.Receipt{Removing: plan.LastData})
		if err != nil {
			return err
		}
		plan.Announcements = append(plan.Announcements, id)
	}
	for _, snapshots := range [][]string{plan.LastData, plan.Receipts, slices.Concat(plan.OlderData, plan.Announcements)} {
		if err := t.Repository.Forget(ctx, snapshots); err != nil {
			return fmt.Errorf("cannot remove backups from target %s: %w", t.Name, err)
		}
	}
	return nil
}

// Expire applies the retention of the volumes that have just been backed up, and of replaced and discarded ones.
func (t *Target) Expire(ctx context.Context, uuids []string) error {
	if t.AppendOnly {
		return nil
	}
	c, err := t.Load(ctx)
	if err != nil {
		return err
	}
	if c.Verification.Unrepaired != "" {
		return fault.New(fault.Precondition, "backup target %s keeps all backups until its damage is repaired", t.Name)
	}
	var ids []string
	for _, uuid := range slices.Concat(uuids, c.Ended(uuids)) {
		for _, e := range c.Expired(c.Of(uuid)) {
			ids = append(ids, e.ID())
		}
	}
	return t.Remove(ctx, c, ids, false)
}

// Verify checks the repository, reads a subset of its data or all of it, and returns the catalog with the result.
// It removes lost data from restic's index, because later backups would otherwise rely on that data.
// Backups can run meanwhile, except during that repair, which Verify passes to alone.
func (t *Target) Verify(ctx context.Context, subset string, now time.Time, alone func(repair func() error) error) (*catalog.Catalog, error) {
	c, err := t.Load(ctx)
	if err != nil {
		return nil, err
	}
	v := c.Verification
	if v.Unrepaired != "" {
		subset = "" // another subset would miss the damage
	}
	damage, err := t.Repository.Check(ctx, subset)
	if err != nil {
		return nil, fmt.Errorf("cannot verify backup target %s: %w", t.Name, err)
	}
	save := func(unrepaired string, damaged []string) error {
		v.Serial, v.Time, v.Unrepaired, v.Damaged = catalog.NextSerial(v.Serial, now), now.UTC(), unrepaired, damaged
		id, err := t.save(ctx, catalog.Receipt{Verification: &v})
		if err == nil {
			v.Replaces = append(slices.Clip(v.Replaces), id)
		}
		return err
	}
	var damaged []string
	if damage.Text != "" {
		var pieces restic.Pieces
		if c.NeedsPieces() {
			pieces, err = t.Repository.PiecesIn(ctx, damage)
		}
		v.AddPieces(pieces)
		// Save the finding first, so that it outlasts an interrupted repair. A damaged index can make that save fail,
		// so the repair runs all the same.
		unsaved := save(damage.Text, v.Damaged)
		if err = cmp.Or(err, t.CheckDeletable()); err == nil {
			err = alone(func() (err error) {
				damaged, err = t.Repository.Repair(ctx, damage)
				return err
			})
		}
		if err != nil {
			_, unread := t.Load(ctx)
			return nil, errors.Join(fmt.Errorf("cannot repair the damage in backup target %s (%s): %w", t.Name, damage.Text, err), unsaved, unread)
		}
	}
	if !damage.HasSkippedData {
		v.AddRead(subset, now)
	}
	if len(damaged) == 0 {
		v.Pieces = nil
	}
	if err := errors.Join(save("", damaged), t.rescue(ctx, c, damaged)); err != nil {
		return nil, err
	}
	return t.Load(ctx)
}

// rescue saves the damaged receipts again that this process still has in its cache.
func (t *Target) rescue(ctx context.Context, c *catalog.Catalog, damaged []string) error {
	for id, r := range c.Receipts {
		if r.HasFacts() && slices.Contains(damaged, id) {
			if err := t.Save(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// DueSubset returns the argument for the weekly Verify, or false if some host has verified the repository this week.
// An unfinished repair is due daily, because it stops the retention.
func (t *Target) DueSubset(c *catalog.Catalog, now time.Time) (string, bool) {
	period := week
	if c.Verification.Unrepaired != "" && !t.AppendOnly {
		period = day
	}
	isOld := !now.Truncate(period).Equal(c.Verification.Time.Truncate(period))
	return catalog.Subset(now.Truncate(week).Unix() / int64(week.Seconds()) % catalog.Parts), isOld
}
