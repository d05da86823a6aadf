package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
)

// Restore makes each volume on the host that serves its pool. With a key, the hosts continue if the call ends, and a
// later call with that key waits for the same restores.
func (b Backups) Restore(ctx context.Context, req api.RestoreRequest, progress backup.Progress) (backup.Result, error) {
	if req.NamesHostPath() {
		return backup.Result{}, api.ErrHostPath
	}
	_, restore := api.CallsFor(req.RestoreRequest)
	if b.Fleet.isLocal {
		r, err := restore.CallOver(ctx, b.Fleet.Hosts[0].transport, req, progress)
		if err == nil {
			release(ctx, b.Fleet.Hosts, req, &r)
		}
		return r, err
	}
	var m merged
	var restoring []*Host
	if !req.DryRun || len(req.Names) == 1 {
		restoring = b.hostsRestoring(req.Key)
	}
	// A resumed restore of a single claim stays on its host. Several claims are assigned again, because the first
	// command may have ended before each host had begun its part.
	parts := assignment{names: shares{}, volumes: map[*Host][]string{}}
	if len(restoring) == 0 || len(req.Names) != 1 {
		err := b.assign(ctx, req.RestoreRequest, parts, &m, progress)
		if m.fail(err); err != nil && len(restoring) == 0 {
			return backup.Result{}, err
		}
	}
	for _, h := range restoring {
		if parts.names.add(h); req.DryRun {
			parts.names.add(h, req.Names...)
		}
	}
	progress = serialized(progress)
	hosts := parts.names.hosts(b.Fleet)
	results, errs := each(hosts, func(h *Host) (backup.Result, error) {
		if len(parts.volumes[h]) == 0 && !req.DryRun {
			return call(ctx, h, api.FollowRestore, req.Key, progress)
		}
		own := req
		own.Scope = b.ownPools(req.Scope)
		own.Names, own.Only = parts.names[h], parts.volumes[h]
		return call(ctx, h, restore, own, progress)
	})
	for i, h := range hosts {
		if err := checkAnswer(h, results[i], h.Served...); err != nil {
			results[i], errs[i] = backup.Result{}, err
		}
		m.add(h, results[i], errs[i])
	}
	b.warnOfTakenClaims(ctx, &m.Result)
	if errors.Join(errs...) == nil {
		release(ctx, hosts, req, &m.Result)
	}
	return m.Result, ctx.Err()
}

// release lets the hosts forget a detached restore, once the command has the results of all of them.
func release(ctx context.Context, hosts []*Host, req api.RestoreRequest, r *backup.Result) {
	if req.Key == "" || req.DryRun {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, errs := each(hosts, func(h *Host) (admin.None, error) { return call(ctx, h, api.ReleaseRestore, req.Key, nil) })
	if err := errors.Join(errs...); err != nil {
		r.Warnings = append(r.Warnings, "the same command may show this result again: "+err.Error())
	}
}

// warnOfTakenClaims finds the claims that were recreated on another host. Each host warns of its own volumes.
func (b Backups) warnOfTakenClaims(ctx context.Context, r *backup.Result) {
	if len(b.Fleet.Hosts) == 1 || len(r.Backups) == 0 || r.Backups[0].Restored == nil {
		return
	}
	x := b.Fleet.readIndex(ctx, b.Fleet.Pools...)
	if x.unread != nil {
		r.Warnings = append(r.Warnings, "cannot check whether the claims have other volumes: "+x.unread.Error())
	}
	for _, row := range r.Backups {
		if row.Restored == nil {
			continue
		}
		h, err := b.Fleet.hostOf(row.Restored.ID)
		for _, v := range x.volumes {
			if v.Owner.HasClaimOf(row.Restored.Owner) && v.Owner.Claim != "" && (err != nil || !slices.Contains(h.Served, poolOf(v.ID))) {
				r.Warnings = append(r.Warnings, backup.TakenWarning(v.Owner, v.ID))
			}
		}
	}
}

// assignment has the names and the UUIDs that each host restores.
type assignment struct {
	names   shares
	volumes map[*Host][]string
}

func (b Backups) assign(ctx context.Context, req backup.RestoreRequest, parts assignment, m *merged, progress backup.Progress) error {
	claims, unread, err := b.choose(ctx, req, progress)
	if err = cmp.Or(err, req.CheckClaims(len(claims))); err != nil {
		return err
	}
	// A lost host is the usual reason for a restore, so it cannot be an obstacle.
	if unread != nil && len(req.Names) > 0 {
		m.Warnings = append(m.Warnings, "a host with its own repository may have newer backups: "+unread.Error())
	} else if unread != nil {
		m.fail(fmt.Errorf("a host with its own repository may have further backups: %w", unread))
	}
	for _, a := range claims {
		v, err := b.destination(a, req.Pool)
		if m.fail(err); err == nil {
			parts.names.add(v.host, v.Names...)
			parts.volumes[v.host] = append(parts.volumes[v.host], a.backup.UUID)
		}
	}
	return nil
}

// destination returns the vote of the host that must restore a claim. It never picks another pool by itself.
func (b Backups) destination(a agreement, toPool string) (vote, error) {
	if a.err != nil {
		return vote{}, a.err
	}
	h, err := b.Fleet.hostOf(cmp.Or(toPool, a.backup.Volume))
	if err != nil {
		return vote{}, fmt.Errorf("cannot restore %s: %w\nto use another pool, pass --to-pool", a.backup.Label(), err)
	}
	i := slices.IndexFunc(a.readers, func(v vote) bool { return v.host == h })
	if i < 0 {
		return vote{}, fault.New(fault.Precondition, "cannot restore %s on host %s, because only host %s offers its last backup: "+
			"pass --to-pool with a pool of that host, or if both share the repository, name the volume as %s", a.backup.Label(), h.Name, a.readers[0].host.Name, a.backup.UUID)
	}
	return a.readers[i], nil
}

func (b Backups) hostsRestoring(key string) []*Host {
	return slices.DeleteFunc(slices.Clone(b.Fleet.Hosts), func(h *Host) bool {
		return !slices.ContainsFunc(h.Restores, func(s detached.State) bool { return s.Key == key })
	})
}

// CancelRestore ends the restores with a key. It fails unless one was running and all hosts have answered.
func (b Backups) CancelRestore(ctx context.Context, key string) error {
	wasRunning, errs := each(b.Fleet.Hosts, func(h *Host) (bool, error) { return call(ctx, h, api.CancelRestore, key, nil) })
	switch err := errors.Join(errs...); {
	case err != nil:
		return fmt.Errorf("the restore has ended only on the hosts that answered: %w", err)
	case slices.Contains(wasRunning, true):
		return nil
	case len(b.hostsRestoring(key)) > 0:
		return fault.New(fault.Precondition, "the restore had already ended: `tarn volumes` lists any volumes that it has made")
	}
	return fault.New(fault.NotFound, "no such restore is running: add --cancel to one of the commands that `tarn status` lists")
}
