package dispatch

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// Verify and Forget call one host after the other, because each may lock a repository that they share.

// Verify checks the repository of each host that has selected backups.
func (b Backups) Verify(ctx context.Context, req backup.VerifyRequest, progress backup.Progress) (backup.Result, error) {
	d, err := b.divide(ctx, req.Scope, progress)
	if err != nil {
		return backup.Result{}, err
	}
	return d.run(b, req.Scope, func(h *Host, own backup.Scope) (backup.Result, error) {
		req.Scope = own
		return call(ctx, h, api.VerifyBackups, req, progress)
	}), nil
}

// Forget removes backups. As on one host, it refuses a name that several volumes have had.
func (b Backups) Forget(ctx context.Context, req backup.ForgetRequest, progress backup.Progress) (backup.Result, error) {
	for target, host := range b.Fleet.reading {
		if req.Target == "" || input.Word(req.Target) == target {
			return backup.Result{}, fault.New(fault.Busy, "a restore is reading target %s on host %s: retry when it has ended", target, host)
		}
	}
	var targets []string
	for _, h := range b.Fleet.Hosts {
		targets = distinct(append(targets, h.Targets...))
	}
	if req.Target == "" && len(targets) > 1 {
		return backup.Result{}, fault.New(fault.Invalid, "several backup targets are configured: pass --target with one of %s", strings.Join(targets, ", "))
	}
	// A silent host cannot list its other pools. Names are not narrowed, because that would hide an ambiguity.
	if len(req.Names) == 0 && req.Installation == "" {
		req.OnlyPools = slices.Sorted(maps.Keys(b.Fleet.unserved))
	}
	d, err := b.divide(ctx, req.Scope, progress)
	if err != nil {
		return backup.Result{}, err
	}
	for _, name := range req.Names {
		switch uuids := d.volumes[name]; {
		case len(uuids) > 1 && len(d.shares) > 1:
			return backup.Result{}, fault.New(fault.Invalid, "several volumes have backups as %s: name one of %s", name, strings.Join(uuids, ", "))
		case d.unread != nil && !slices.Contains(uuids, name):
			return backup.Result{}, doubtError(name, strings.Join(uuids, " or "), d.unread)
		}
	}
	r := d.run(b, req.Scope, func(h *Host, own backup.Scope) (backup.Result, error) {
		req.Scope = own
		return call(ctx, h, api.ForgetBackups, req, progress)
	})
	if len(r.Backups) == 0 && len(r.Failures) > 0 && !req.Apply {
		return r, errors.New(strings.Join(r.Failures, "\n")) // there is nothing to confirm
	}
	return r, nil
}

// division assigns existing backups to hosts.
type division struct {
	shares shares
	// volumes has the UUIDs for each name of the command.
	volumes map[string][]string
	// unread names the hosts whose backups are unknown.
	unread error
}

// divide gives each selected backup to the host that serves its pool, or else to the first host that can read it.
// Without a selection, each host with the target takes part.
func (b Backups) divide(ctx context.Context, scope backup.Scope, progress backup.Progress) (division, error) {
	hosts, absent, err := b.hostsWith(scope.Target)
	d := division{shares{}, map[string][]string{}, absent}
	if err != nil || len(scope.Names) == 0 && scope.Namespace == "" {
		for _, h := range hosts {
			d.shares.add(h)
		}
		return d, err
	}
	all, byHost := b.list(ctx, hosts, scope, progress)
	for _, text := range all.Failures {
		d.unread = errors.Join(d.unread, errors.New(text))
	}
	readers := map[string]*Host{}
	for i, h := range hosts {
		for _, row := range byHost[i].Backups {
			if readers[row.ID] == nil || slices.Contains(h.Served, poolOf(row.Volume)) {
				readers[row.ID] = h
			}
		}
	}
	for _, part := range scope.Parts() {
		var uuids []string
		for _, row := range all.Backups {
			if part.Matches(row.Volume, row.UUID, row.Owner) {
				uuids = append(uuids, row.UUID)
				d.shares.add(readers[row.ID], part.Names...)
			}
		}
		if len(uuids) == 0 {
			return d, errors.Join(noBackupError(part.String()), d.unread)
		}
		d.volumes[strings.Join(part.Names, "")] = distinct(uuids)
	}
	return d, nil
}

func noBackupError(selection string) error {
	return fault.New(fault.NotFound, "found no backup of %s: see `tarn backup list`, and pass --installation for those of another installation", selection)
}

func (d division) run(b Backups, scope backup.Scope, work func(*Host, backup.Scope) (backup.Result, error)) backup.Result {
	var m merged
	for _, h := range d.shares.hosts(b.Fleet) {
		scope.Names = d.shares[h]
		r, err := work(h, b.ownPools(scope))
		m.add(h, r, err)
	}
	m.fail(d.unread)
	return m.Result
}
