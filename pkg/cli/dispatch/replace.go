package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Replacement is like replace.Service for the hosts of the selected volumes.
type Replacement struct {
	fleet   *Fleet
	request replace.Request
	shares  shares
	// key is the command by which each host lists the restore.
	key string
}

// SelectReplacement finds the named volumes, or else those of the request's namespace.
func (f *Fleet) SelectReplacement(ctx context.Context, req replace.Request) (*Replacement, error) {
	ids, err := f.selectVolumes(ctx, req.Names, req.Namespace, req.Skipped)
	if err != nil {
		return nil, err
	}
	if req.From != "" && len(ids) > 1 {
		return nil, fault.New(fault.Invalid, "--from names the data of one volume, but %d are selected: name one claim", len(ids))
	}
	req.Scope = Backups{f}.ownPools(req.Scope)
	r := &Replacement{fleet: f, request: req, shares: shares{}, key: commandOf(req, ids)}
	for _, id := range ids {
		h, err := f.hostOf(id)
		if err != nil {
			return nil, err
		}
		r.shares.add(h, id)
	}
	return r, nil
}

// commandOf returns a command that repeats a request.
func commandOf(req replace.Request, ids []string) string {
	words := slices.Concat([]string{"tarn", "backup", "restore"}, ids, req.Flags())
	if req.SkipsLacking {
		words = append(words, "--skip-lacking")
	}
	return shell.Quote(words)
}

// selectVolumes returns sorted IDs. It refuses a claim with several volumes, because only Kubernetes knows the bound one.
// It does not look for the skipped IDs, because an ephemeral volume is gone once its workload has stopped.
func (f *Fleet) selectVolumes(ctx context.Context, names []string, namespace string, skipped []string) (ids []string, _ error) {
	if len(names) == 0 {
		x := f.readIndex(ctx, f.Pools...)
		if x.unread != nil {
			return nil, x.unread
		}
		for _, v := range x.volumes {
			if v.Owner.Namespace == namespace && v.Owner.Claim != "" {
				names = append(names, v.Owner.String())
			}
		}
	}
	for _, name := range distinct(names) {
		if slices.Contains(skipped, name) {
			ids = append(ids, name)
			continue
		}
		if volume.ValidSubdomain(name) && namespace != "" && !volume.ValidUUID(name) {
			name = namespace + "/" + name
		}
		id, err := f.FindVolume(ctx, name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, fault.New(fault.NotFound, "no volume belongs to namespace %s: see `tarn volumes`", volume.Printable(namespace))
	}
	return distinct(ids), nil
}

func (r *Replacement) partOf(h *Host, confirmed []replace.Item) api.Replacement {
	part := api.Replacement{Confirmed: replace.Confirmed{Request: r.request}, Key: r.key}
	part.Volumes = r.shares[h]
	part.Items = slices.DeleteFunc(slices.Clone(confirmed), func(it replace.Item) bool { return !slices.Contains(part.Volumes, it.Volume) })
	return part
}

func volumeOfItem(it replace.Item) string { return it.Volume }

// askForItems refuses an answer that is not about exactly the host's volumes.
func (r *Replacement) askForItems(ctx context.Context, h *Host, m admin.Method[api.Replacement, admin.Progress, []replace.Item], confirmed []replace.Item, progress backup.Progress) ([]replace.Item, error) {
	items, err := call(ctx, h, m, r.partOf(h, confirmed), progress)
	if err == nil && !slices.Equal(idsOf(items, volumeOfItem), r.shares[h]) {
		return nil, fmt.Errorf("host %s has answered with other volumes than it was asked for: examine that host", h.Name)
	}
	return items, err
}

// Plan changes nothing.
func (r *Replacement) Plan(ctx context.Context, progress backup.Progress) ([]replace.Item, error) {
	progress = serialized(progress)
	lists, errs := each(r.shares.hosts(r.fleet), func(h *Host) ([]replace.Item, error) {
		return r.askForItems(ctx, h, api.PlanReplacement, nil, progress)
	})
	items := slices.Concat(lists...)
	warnOfLags(items)
	return items, errors.Join(errs...)
}

// warnOfLags finds the backups that are older than another in their namespace. A database and its log must be from the same time.
func warnOfLags(items []replace.Item) {
	for i, it := range items {
		var lag time.Duration
		for _, other := range items {
			if areBackups := it.Backup != "" && other.Backup != ""; areBackups && it.Owner.Namespace == other.Owner.Namespace {
				lag = max(lag, other.Time.Sub(it.Time))
			}
		}
		if lag > 0 {
			items[i].Warnings = append(items[i].Warnings, fmt.Sprintf("the backup is %s older than another in its namespace", lag))
		}
	}
}

// Restore makes the copies for a plan. The hosts continue if ctx ends.
func (r *Replacement) Restore(ctx context.Context, confirmed []replace.Item, progress backup.Progress) error {
	progress = serialized(progress)
	_, errs := each(r.shares.hosts(r.fleet), func(h *Host) (backup.Result, error) {
		return call(ctx, h, api.RestoreReplacement, r.partOf(h, confirmed), progress)
	})
	return errors.Join(errs...)
}

// Exchange replaces the volumes of one host after the other. It begins only if all hosts are ready, and otherwise returns
// their present state.
func (r *Replacement) Exchange(ctx context.Context, confirmed []replace.Item, progress backup.Progress) (items []replace.Item, _ error) {
	again := *r
	again.request.Skipped = idsOf(slices.DeleteFunc(slices.Clone(confirmed), func(it replace.Item) bool { return it.State != replace.Skipped }), volumeOfItem)
	present, err := again.Plan(ctx, progress)
	switch {
	case err != nil:
		return nil, err
	case replace.Digest(present) != replace.Digest(confirmed):
		return nil, replace.ErrChanged
	case slices.ContainsFunc(present, func(it replace.Item) bool { return it.State == replace.Planned }):
		return nil, fault.New(fault.Precondition, "a backup is not restored yet: repeat the command")
	case slices.ContainsFunc(present, replace.Item.IsBlocked):
		return present, nil
	}
	for _, h := range r.shares.hosts(r.fleet) {
		done, err := r.askForItems(ctx, h, api.ExchangeReplacement, present, progress)
		if err != nil && len(items) > 0 {
			err = fmt.Errorf("%w\nother hosts have replaced their volumes, so keep the workloads stopped, and repeat the command", err)
		}
		if err != nil {
			return nil, err
		}
		items = append(items, done...)
	}
	return items, nil
}

// Cancel ends the restore, and removes the waiting copies.
func (r *Replacement) Cancel(ctx context.Context, isConfirmed bool) (all api.Canceled, failures error) {
	for _, h := range r.shares.hosts(r.fleet) {
		c, err := call(ctx, h, api.CancelReplacement, replace.Cancellation{Volumes: r.shares[h], IsConfirmed: isConfirmed}, nil)
		all.Removed, all.Warnings = append(all.Removed, c.Removed...), append(all.Warnings, c.Warnings...)
		all.WasRunning, failures = all.WasRunning || c.WasRunning, errors.Join(failures, err)
	}
	return all, failures
}
