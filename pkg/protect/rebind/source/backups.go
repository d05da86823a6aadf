package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Targets is implemented by backup.Service, which documents the methods.
type Targets interface {
	Targets() []string
	Catalog(ctx context.Context, target string) (*catalog.Catalog, error)
	Reader(ctx context.Context) (catalog.Reader, error)
	RestoreBackup(ctx context.Context, target string, b catalog.Backup, o restore.Options, progress func(doneBytes int64)) (*record.Volume, error)
	IsIntact(ctx context.Context, id volume.ID) (bool, error)
}

// maxRestores limits the memory and bandwidth that the claims of a rebuilt cluster take.
const maxRestores = 2

func (h *Host) findBackups(ctx context.Context, q Query) (a Answer, _ error) {
	targets := h.cfg.Backups.Targets()
	if len(targets) == 0 {
		return a, nil
	}
	if !q.WithUnsaved && !q.AcceptsRecent { // such a router would misjudge the answer
		return a, fault.New(fault.Unavailable, "the router is older than version 0.6.0: upgrade it")
	}
	// The key includes the name of the request, so a later claim never gets an old result.
	key, state := fmt.Sprintf("find %s %s %s %s", q.Pool, q.Cluster, q.Owner, q.Owner.Volume), "backup target "+strings.Join(targets, " or ")+" has not answered yet"
	list, err := h.searches.do(ctx, key, state+": if this lasts, run `tarn backup list`", func(ctx context.Context, _ func(string)) ([]reassign.Candidate, error) {
		return h.searchTargets(ctx, targets, q)
	})
	a.HasTarget = q.Target == "" || slices.Contains(targets, q.Target)
	for _, c := range list {
		if s := c.Backup.Standing; s == reassign.Unconfirmed || s == reassign.Foreign {
			a.Others = append(a.Others, c)
		} else {
			a.Candidates = append(a.Candidates, c)
		}
	}
	return a, err
}

// UnconfirmedError describes a volume whose Standing is reassign.Unconfirmed.
func UnconfirmedError(c reassign.Candidate) error {
	return fault.New(fault.Unavailable, "backup target %s has data of the claim from %s without a receipt, which may be incomplete: restore it with restic alone", c.Target, lineage.Stamp(c.Time))
}

// ForeignError refuses a claim the backups of another named installation.
func ForeignError(c reassign.Candidate) error {
	return fault.New(fault.Unavailable, "volume %s belongs to another installation, so only an administrator can copy it, with `tarn backup restore`: remove the annotation %s, or set it to %s",
		c.UUID, volume.RebindAnnotation, volume.RebindEmpty)
}

// searchTargets lists unconfirmed data last. It ignores the driver's name, because a rebuilt cluster may have another.
func (h *Host) searchTargets(ctx context.Context, targets []string, q Query) ([]reassign.Candidate, error) {
	reader, err := h.cfg.Backups.Reader(ctx)
	if err != nil {
		return nil, err
	}
	reader.Clusters = append(reader.Clusters, q.Cluster)
	load := h.load
	if q.AcceptsRecent {
		load = h.loadRecent
	}
	catalogs := make([]*catalog.Catalog, len(targets))
	for i, target := range targets {
		if catalogs[i], err = load(ctx, target); err != nil {
			return nil, err
		}
	}
	var list, unconfirmed []reassign.Candidate
	for i, target := range targets {
		view := catalogs[i].View(reader)
		all := view.OfClaim(q.Owner)
		if q.WithUnsaved {
			all = append(all, view.Unsaved(q.Owner, time.Time{})...)
		}
		for _, found := range all {
			found.Choice.Continues = uncanceled(found.Choice, catalogs)
			if found.Target = target; found.Backup.Standing == reassign.Unconfirmed {
				unconfirmed = append(unconfirmed, found)
			} else {
				list = append(list, found)
			}
		}
	}
	return append(list, unconfirmed...), nil
}

// uncanceled returns the clusters that a choice continues. A rivalry cancels a succession in every target, although only
// a target that both clusters use has its record.
func uncanceled(choice record.Choice, catalogs []*catalog.Catalog) []string {
	return slices.DeleteFunc(slices.Clone(choice.Continues), func(earlier string) bool {
		return slices.ContainsFunc(catalogs, func(c *catalog.Catalog) bool { return c.AreRivals(choice.Cluster, earlier) })
	})
}

func (h *Host) load(ctx context.Context, target string) (*catalog.Catalog, error) {
	c, err, _ := h.loads.Do(target, func() (any, error) { return h.cfg.Backups.Catalog(ctx, target) })
	return c.(*catalog.Catalog), err
}

// recentLifetime lets the claims of a new cluster share a few readings, although they arrive one by one.
const recentLifetime = 5 * time.Minute

func (h *Host) loadRecent(ctx context.Context, target string) (*catalog.Catalog, error) {
	if c, isKnown := h.recent.Load(target); isKnown {
		return c.(*catalog.Catalog), nil
	}
	c, err := h.load(ctx, target)
	if err == nil {
		h.recent.Store(target, c)
		time.AfterFunc(recentLifetime, func() { h.recent.Delete(target) })
	}
	return c, err
}

func (h *Host) restore(ctx context.Context, req provision.CreateRequest, order reassign.Order) (reassign.Candidate, error) {
	w, err := h.registry.Parse(req)
	if err != nil {
		return reassign.Candidate{}, err
	}
	key, state := fmt.Sprintf("restore %s %s", order.Cluster, w.Owner), "the restore of the claim's backup is about to begin"
	made, err := h.restores.do(ctx, key, state, func(ctx context.Context, report func(string)) ([]reassign.Candidate, error) {
		if err := h.slots.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer h.slots.Release(1)
		return h.runRestore(ctx, w, order, report)
	})
	switch {
	case fault.Kind(err) == fault.Exhausted: // a router can try another pool
		return reassign.Candidate{}, err
	case err != nil:
		return reassign.Candidate{}, fault.Pending(err)
	case !made[0].IsRestoredFrom(order.Take.UUID) || made[0].ID().Pool != w.Pool() || made[0].Assignment.Cluster != order.Cluster:
		return reassign.Candidate{}, fault.New(fault.Aborted, "an earlier restore for claim %s has just ended: retry", w.Owner)
	case made[0].Backup.Lacks != "": // the retry finds the volume, and warns the claim
		return reassign.Candidate{}, fault.New(fault.Aborted, "the claim's backup was restored without %s", made[0].Backup.Lacks)
	}
	return made[0], nil
}

func (h *Host) runRestore(ctx context.Context, w reassign.Wish, order reassign.Order, report func(string)) ([]reassign.Candidate, error) {
	b, err := h.backupOf(ctx, *order.Take)
	if err != nil {
		return nil, err
	}
	found, err := h.registry.Find(ctx, w.Pool(), w.Owner, false, reassign.HoldLast)
	if err = cmp.Or(err, order.CheckCovers(found)); err != nil {
		return nil, err
	}
	var misfit error
	options := restore.Options{As: w.Owner.String(), Pool: w.Pool(), KMS: w.Parameters["kms"], Cluster: order.Cluster}
	options.Check = func(params class.Params) error {
		params.KMS = cmp.Or(params.KMS, "any") // the restore chooses it later, and no claim depends on it
		_, misfit = w.Fit(b.Volume, record.Request{Parameters: params.Canonical(), Capabilities: b.Request.Capabilities}, b.SizeBytes)
		return misfit
	}
	b.Policy.Rebind, b.Predecessors = true, record.Restored{Predecessors: []string{b.UUID}}.Replacing(slices.Concat(order.Replaces, b.Predecessors)...).Predecessors[1:]
	v, err := h.cfg.Backups.RestoreBackup(ctx, order.Take.Target, b, options, func(bytes int64) {
		report(fmt.Sprintf("the claim's backup is being restored: %s of %s", volume.Size(bytes).Rounded(), volume.Size(b.DataBytes).Rounded()))
	})
	if err != nil {
		return nil, cmp.Or(misfit, fmt.Errorf("cannot restore the claim's backup from backup target %s: %w", order.Take.Target, err))
	}
	return []reassign.Candidate{reassign.CandidateOf(v)}, nil
}

// backupOf returns fault.Exhausted if only another host can read the backup.
func (h *Host) backupOf(ctx context.Context, c reassign.Candidate) (catalog.Backup, error) {
	elsewhere := fault.New(fault.Exhausted, "the claim's backup is in backup target %s of another host: configure that repository on the host of this pool", c.Target)
	if !slices.Contains(h.cfg.Backups.Targets(), c.Target) {
		return catalog.Backup{}, elsewhere
	}
	all, err := h.load(ctx, c.Target)
	if err != nil {
		return catalog.Backup{}, err
	}
	series := all.Find(c.UUID, c.Backup.Installation)
	if len(series) > 0 && all.IsForeign(series) { // whoever may annotate a claim must not get these
		return catalog.Backup{}, ForeignError(c)
	}
	if len(series) > 0 && len(series.Sound()) == 0 {
		return catalog.Backup{}, fault.New(fault.Unavailable, "all backups of the claim's earlier volume %s are damaged: "+
			"for what is left, run `tarn backup restore %s --salvage`, and annotate the claim with %s=ID of the new volume; or %s", c.Volume, c.UUID, volume.RebindAnnotation, reassign.AskForEmpty)
	}
	if b := series.Sound().Newest(); !b.Time.Before(c.Time) {
		return b.Backup, nil
	}
	return catalog.Backup{}, elsewhere
}
