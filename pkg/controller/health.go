package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Health returns the current problems of a volume as conditions. The list is empty for a
// healthy volume. Health runs a single zfs command, regardless of the number of volumes.
//
// Health returns fault.NotFound if the volume does not exist. If the pool is unavailable,
// the answer depends on whether the volume existed when the pool was last listed. If it did,
// Health returns the pool's condition. Otherwise Health returns fault.Unavailable.
func (s *Service) Health(ctx context.Context, volumeID string) ([]volume.Condition, error) {
	id, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return nil, err
	}
	p := s.pools.Find(id.Pool)
	obs, outage, err := s.observePool(ctx, p)
	if err != nil {
		return nil, err
	}
	if outage != nil {
		if !slices.Contains(p.KnownVolumes(), id) {
			return nil, fault.New(fault.Unavailable, "volume %s: %s", id, outage.Message)
		}
		return []volume.Condition{*outage}, nil
	}
	return op.Get(ctx, s.pools.Read("ControllerGetVolumeHealth", id.Pool), func(ctx context.Context) ([]volume.Condition, error) {
		d, err := s.cfg.ZFS.Get(ctx, p.Dataset(id.Component))
		if err != nil {
			return nil, pool.WrapError(err, "read volume %s", id)
		}
		rec, ours := record.Read(id, d)
		if !ours {
			return nil, record.ForeignDatasetError(id, d)
		}
		if rec.Err == nil {
			rec.Err = s.pools.CheckUniqueUUID(ctx, rec) // report a duplicate uuid, as ListHealth does
		}
		obs.keyMissing = func(string) bool { return d.KeyMissing() }
		if obs.mounts, err = s.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		obs.export = func(protocol string) (export.Status, bool, error) {
			return s.cfg.Exporters[protocol].Status(ctx, rec.UUID)
		}
		obs.ready = func(protocol string) error { return s.cfg.Exporters[protocol].Ready(ctx) }
		return s.conditions(p, rec, obs)
	})
}

// ListHealth returns the unhealthy volumes, paginated like List. It runs two commands per
// pool.
func (s *Service) ListHealth(ctx context.Context, limit int, token string) ([]report.Health, string, error) {
	if err := volume.CheckPage(limit, token, s.pools.ParseVolumeID); err != nil {
		return nil, "", err
	}
	before := s.publisher.ReadTables(ctx)
	var all []report.Health
	for _, p := range s.pools.All() {
		list, err := s.poolHealth(ctx, p, before)
		if err != nil {
			return nil, "", err
		}
		all = append(all, list...)
	}
	list, next := volume.Page(all, func(h report.Health) string { return h.VolumeID }, limit, token)
	return list, next, nil
}

// poolHealth returns the unhealthy volumes of one pool. The kernel's exports are read before
// and after the listing, so that a concurrent publish or unpublish is not reported as a
// problem.
func (s *Service) poolHealth(ctx context.Context, p *pool.Pool, before map[string]publish.Table) ([]report.Health, error) {
	obs, outage, err := s.observePool(ctx, p)
	if err != nil {
		return nil, err
	}
	if outage != nil {
		known := p.KnownVolumes()
		if known == nil {
			return nil, fault.New(fault.Unavailable, "%s", outage.Message)
		}
		var all []report.Health
		for _, id := range known {
			all = append(all, report.Health{VolumeID: id.String(), Conditions: []volume.Condition{*outage}})
		}
		return all, nil
	}
	return op.Get(ctx, s.pools.Read("ControllerListVolumeHealth", p.Name), func(ctx context.Context) ([]report.Health, error) {
		records, err := p.ListVolumes(ctx)
		if err != nil {
			return nil, err
		}
		keys, err := s.cfg.Host.KeysMissing(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(err, "read the key states of pool %q", p.Name)
		}
		obs.keyMissing = func(dataset string) bool { return keys[dataset] }
		if obs.mounts, err = s.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		after := s.publisher.ReadTables(ctx)
		var all []report.Health
		for _, rec := range records {
			list, err := s.confirmedConditions(p, rec, obs, before, after)
			if err != nil {
				return nil, err
			}
			if len(list) > 0 {
				all = append(all, report.Health{VolumeID: rec.ID.String(), Conditions: list})
			}
		}
		return all, nil
	})
}

// confirmedConditions checks a volume against two readings of the kernel's exports, one from
// before and one from after the volume was read. It returns conditions only if both checks
// find a problem. This prevents false alarms during a concurrent publish or unpublish.
func (s *Service) confirmedConditions(p *pool.Pool, r *record.Volume, obs observation, before, after map[string]publish.Table) ([]volume.Condition, error) {
	list, err := s.conditions(p, r, obs.with(before, r.UUID))
	if err == nil && len(list) > 0 {
		list, err = s.conditions(p, r, obs.with(after, r.UUID))
	}
	return list, err
}

// observation is the state of a pool and its exports at one moment.
type observation struct {
	// pool is a condition that applies to all volumes of the pool, or nil.
	pool       *volume.Condition
	keyMissing func(dataset string) bool
	mounts     map[string]string
	// The export function returns the kernel's export of the volume that is being checked. The
	// ready function returns an error if the protocol's server is down.
	export func(protocol string) (export.Status, bool, error)
	ready  func(protocol string) error
}

// with returns a copy of obs for the volume with the given uuid. The copy reads export and
// server status from the given tables instead of from the kernel.
func (obs observation) with(tables map[string]publish.Table, uuid string) observation {
	obs.ready = func(protocol string) error { return tables[protocol].Err }
	obs.export = func(protocol string) (export.Status, bool, error) {
		st, ok := tables[protocol].ByUUID[uuid]
		return st, ok, nil
	}
	return obs
}

// observePool reads the state of a pool. If the pool is unavailable, observePool also
// returns the condition to report for every volume in the pool.
func (s *Service) observePool(ctx context.Context, p *pool.Pool) (obs observation, outage *volume.Condition, err error) {
	// Fail on fault.Precondition, which can mean that the parent dataset belongs to another
	// driver. Ignore any other earlier error of the pool, because reading its state is harmless.
	if err := p.Err(); fault.Kind(err) == fault.Precondition {
		return obs, nil, err
	}
	name, _, _ := strings.Cut(p.Parent, "/")
	state, err := s.cfg.Host.PoolState(ctx, p.Parent)
	switch {
	case errors.Is(err, zfs.ErrNotExist):
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable,
			Message: fmt.Sprintf("pool %s is not imported: import it", name)}, nil
	case err != nil:
		return obs, nil, fmt.Errorf("cannot read the state of pool %s: %w", name, err)
	case state == zfs.Suspended:
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolSuspended,
			Message: fmt.Sprintf("pool %s is suspended: see `zpool status %s`, reconnect its disks and run `zpool clear %s`", name, name, name)}, nil
	case state == "DEGRADED":
		obs.pool = &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded,
			Message: fmt.Sprintf("pool %s is degraded: see `zpool status %s`", name, name)}
	case state != "ONLINE":
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable,
			Message: fmt.Sprintf("pool %s is %s: see `zpool status %s`", name, state, name)}, nil
	}
	return obs, nil, nil
}

// conditions returns the problems of one volume. It omits problems that are caused by
// another reported problem.
func (s *Service) conditions(p *pool.Pool, rec *record.Volume, obs observation) ([]volume.Condition, error) {
	var list []volume.Condition
	if obs.pool != nil {
		list = append(list, *obs.pool)
	}
	lost := func(reason, format string, args ...any) []volume.Condition {
		return append(list, volume.Condition{Severity: volume.Inaccessible, Reason: reason, Message: fmt.Sprintf(format, args...)})
	}
	if why := rec.ErrorText(); why != "" {
		return lost(report.PropertiesUnreadable, "%s", why), nil
	}
	if obs.keyMissing(rec.Dataset.Name) && rec.WantsKey() {
		return lost(report.EncryptionKeyMissing, "%s", s.keys.LockedMessage(rec)), nil
	}
	if err := s.keys.Risk(rec); err != nil {
		if obs.keyMissing(rec.Dataset.Name) {
			return lost(report.WrappedKeyUnusable, "%s", s.keys.LockedMessage(rec)), nil
		}
		list = append(list, volume.Condition{Severity: volume.Degraded, Reason: report.WrappedKeyUnusable,
			Message: fmt.Sprintf("the volume works, but could not be unlocked again (%v): %s", err, keyring.RescueAdvice)})
	}
	published := len(rec.Publications) > 0
	if rec.Params.Kind() == volume.Filesystem {
		want := p.MountpointOf(rec)
		switch dir, ok := obs.mounts[rec.Dataset.Name]; {
		case !ok && published:
			list = lost(report.NotMounted, "dataset %s is not mounted on the storage host", rec.Dataset.Name)
		case ok && want != "" && dir != want:
			list = lost(report.MountedElsewhere, "dataset %s is mounted at %s, but its mountpoint property is %s: unmount the dataset", rec.Dataset.Name, dir, want)
		}
	}
	if !published {
		return list, nil
	}
	if s.cfg.Exporters[rec.Params.Protocol] == nil {
		return lost(report.ServerUnavailable, "%v", publish.ProtocolDisabledError("the volume", rec.Params.Protocol)), nil
	}
	if err := obs.ready(rec.Params.Protocol); err != nil {
		return lost(report.ServerUnavailable, "%v", err), nil
	}
	st, _, err := obs.export(rec.Params.Protocol)
	if err != nil {
		return nil, err
	}
	return append(list, s.exportConditions(p, rec, st)...), nil
}

// exportConditions compares the kernel's export of a volume with its publications.
func (s *Service) exportConditions(p *pool.Pool, rec *record.Volume, st export.Status) []volume.Condition {
	if _, err := s.publisher.MasterKeyOf(p); err != nil && rec.Params.HasCredentials() && len(rec.Publications) > 0 {
		severity := volume.Inaccessible
		if st.Complete {
			// The existing target still has its passwords, so nodes can log in.
			severity = volume.Degraded
		}
		return []volume.Condition{{Severity: severity, Reason: report.CHAPPairMissing, Message: err.Error()}}
	}
	var unpaired, closed []string
	for _, name := range rec.Nodes() {
		g, err := publish.GrantOf(rec, name, s.cfg.Naming)
		if err != nil {
			closed = append(closed, name)
			continue
		}
		if rec.Params.HasCredentials() {
			if ok, err := s.publisher.AddCredentials(p, rec, &g); err != nil || !ok {
				unpaired = append(unpaired, name)
				continue
			}
		}
		if !st.Admits(rec.Params.Protocol, g) {
			closed = append(closed, name)
		}
	}
	// If some nodes still have access, report the volume as degraded. If no node has access,
	// report it as inaccessible.
	severity := func(nodes []string) volume.Severity {
		if len(nodes) < len(rec.Publications) {
			return volume.Degraded
		}
		return volume.Inaccessible
	}
	var list []volume.Condition
	if len(unpaired) > 0 {
		list = append(list, volume.Condition{Severity: severity(unpaired), Reason: report.CHAPPairMissing, Message: fmt.Sprintf(
			"the CHAP credentials for node %s are missing on the storage host: publish the volume to the node again", strings.Join(unpaired, ", "))})
	}
	if len(closed) > 0 {
		list = append(list, volume.Condition{Severity: severity(closed), Reason: report.NotExported, Message: fmt.Sprintf(
			"the volume is published to node %s but not exported to it", strings.Join(closed, ", "))})
	}
	if len(list) == 0 && !st.Complete {
		list = append(list, volume.Condition{Severity: volume.Degraded, Reason: report.ExportIncomplete, Message: "the volume's export is incomplete"})
	}
	return list
}
