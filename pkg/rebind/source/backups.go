package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/restore"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Targets is implemented by backup.Service, which documents the methods.
type Targets interface {
	Targets() []string
	Catalog(ctx context.Context, target string) (*catalog.Catalog, error)
	RestoreBackup(ctx context.Context, target string, b catalog.Backup, o restore.Options, progress func(doneBytes int64)) (*record.Volume, error)
}

// maxRestores limits the memory and bandwidth that the claims of a rebuilt cluster take.
const maxRestores = 2

func (h *Host) findBackups(ctx context.Context, q Query) (Answer, error) {
	targets := slices.DeleteFunc(h.cfg.Backups.Targets(), func(name string) bool { return q.Target != "" && name != q.Target })
	if len(targets) == 0 {
		return Answer{}, nil
	}
	// The key includes the name of the request, so a later claim never gets an old result.
	key, state := fmt.Sprintf("find %s %s %s %s", q.Pool, q.Target, q.Owner, q.Owner.Volume), "backup target "+strings.Join(targets, " or ")+" has not answered yet"
	list, err := h.searches.do(ctx, key, state+": if this lasts, run `tarn backup list`", func(ctx context.Context, _ func(string)) ([]transfer.Candidate, error) {
		return h.searchTargets(ctx, targets, q.Owner)
	})
	return Answer{list, true}, err
}

// searchTargets ignores the driver's name, because a rebuilt cluster may have another.
func (h *Host) searchTargets(ctx context.Context, targets []string, o volume.Owner) (list []transfer.Candidate, _ error) {
	var doubt error
	for _, target := range targets {
		c, err := h.load(ctx, target)
		if err != nil {
			return nil, err
		}
		for _, s := range c.All() {
			if s.Newest().Owner.HasClaimOf(o) {
				list = append(list, candidateOf(s, target))
			}
		}
		if c.HasUnconfirmed(o) {
			doubt = fault.New(fault.Unavailable, "backup target %s has data of the claim without a receipt, which may be incomplete: restore it with restic alone", target)
		}
	}
	if len(list) == 0 {
		return nil, doubt
	}
	return list, nil
}

func (h *Host) load(ctx context.Context, target string) (*catalog.Catalog, error) {
	c, err, _ := h.loads.Do(target, func() (any, error) { return h.cfg.Backups.Catalog(ctx, target) })
	return c.(*catalog.Catalog), err
}

func candidateOf(s catalog.Series, target string) transfer.Candidate {
	b := s.Newest()
	return transfer.Candidate{
		Place: record.InBackup, Volume: b.Volume, UUID: b.UUID, Owner: b.Owner, Tenure: record.Tenure{Cluster: b.Cluster}, HasRebind: b.Policy.Rebind,
		SizeBytes: b.SizeBytes, Time: cmp.Or(s.Sound().Newest().Time, b.Time), Since: s[0].Time, Restored: record.Restored{Predecessors: b.Predecessors}, Target: target,
	}
}

func (h *Host) restore(ctx context.Context, req provision.CreateRequest, order transfer.Order) (transfer.Candidate, error) {
	w, err := h.registry.Parse(req)
	if err != nil {
		return transfer.Candidate{}, err
	}
	key, state := fmt.Sprintf("restore %s %s", order.Cluster, w.Owner), "the restore of the claim's backup is about to begin"
	made, err := h.restores.do(ctx, key, state, func(ctx context.Context, report func(string)) ([]transfer.Candidate, error) {
		if err := h.slots.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer h.slots.Release(1)
		return h.runRestore(ctx, w, order, report)
	})
	switch {
	case fault.Kind(err) == fault.Exhausted: // a router can try another pool
		return transfer.Candidate{}, err
	case err != nil:
		return transfer.Candidate{}, fault.Pending(err)
	case !made[0].IsRestoredFrom(order.Take.UUID) || made[0].ID().Pool != w.Pool() || made[0].Tenure.Cluster != order.Cluster:
		return transfer.Candidate{}, fault.New(fault.Aborted, "an earlier restore for claim %s has just ended: retry", w.Owner)
	}
	return made[0], nil
}

func (h *Host) runRestore(ctx context.Context, w transfer.Wish, order transfer.Order, report func(string)) ([]transfer.Candidate, error) {
	b, err := h.backupOf(ctx, *order.Take)
	if err != nil {
		return nil, err
	}
	if _, err := w.Fit(b.Volume, b.Request, b.SizeBytes); err != nil {
		return nil, err
	}
	found, err := h.registry.Find(ctx, w.Pool(), w.Owner, false)
	if err = cmp.Or(err, order.CheckCovers(found)); err != nil {
		return nil, err
	}
	if err := h.checkRoom(ctx, w, b); err != nil {
		return nil, err
	}
	options := restore.Options{As: w.Owner.String(), Pool: w.Pool(), KMS: w.Parameters["kms"], Cluster: order.Cluster}
	b.Policy.Rebind, b.Predecessors = true, record.Restored{Predecessors: []string{b.UUID}}.Replacing(slices.Concat(order.Replaces, b.Predecessors)...).Predecessors[1:]
	v, err := h.cfg.Backups.RestoreBackup(ctx, order.Take.Target, b, options, func(bytes int64) {
		report(fmt.Sprintf("the claim's backup is being restored: %s of %s", volume.Size(bytes).Rounded(), volume.Size(b.DataBytes).Rounded()))
	})
	if err != nil {
		return nil, fmt.Errorf("cannot restore the claim's backup from backup target %s: %w", order.Take.Target, err)
	}
	return []transfer.Candidate{transfer.CandidateOf(v)}, nil
}

// backupOf returns fault.Exhausted if only another host can read the backup.
func (h *Host) backupOf(ctx context.Context, c transfer.Candidate) (catalog.Backup, error) {
	elsewhere := fault.New(fault.Exhausted, "the claim's backup is in backup target %s of another host: configure that repository on the host of this pool", c.Target)
	if !slices.Contains(h.cfg.Backups.Targets(), c.Target) {
		return catalog.Backup{}, elsewhere
	}
	all, err := h.load(ctx, c.Target)
	if err != nil {
		return catalog.Backup{}, err
	}
	series := all.Of(c.UUID)
	if len(series) > 0 && len(series.Sound()) == 0 {
		return catalog.Backup{}, fault.New(fault.Unavailable, "all backups of the claim's earlier volume %s are damaged: see `tarn backup list`, or %s", c.Volume, transfer.AskForEmpty)
	}
	if b := series.Sound().Newest(); !b.Time.Before(c.Time) {
		return b.Backup, nil
	}
	return catalog.Backup{}, elsewhere
}
