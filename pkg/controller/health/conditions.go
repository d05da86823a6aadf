package health

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ConfirmedConditions checks a volume against two readings of the kernel's exports, one from
// before and one from after the volume was read. It returns conditions only if both checks
// find a problem. This prevents false alarms during a concurrent publish or unpublish.
func (ob *Observer) ConfirmedConditions(p *pool.Pool, r *record.Volume, obs Observation, before, after map[string]publish.Table) ([]volume.Condition, error) {
	list, err := ob.conditions(p, r, obs.with(before, r.ExportID))
	if err == nil && len(list) > 0 {
		list, err = ob.conditions(p, r, obs.with(after, r.ExportID))
	}
	return list, err
}

// Observation is the state of a pool and its exports at one moment.
type Observation struct {
	// Pool is a condition that applies to all volumes of the pool, or nil.
	Pool       *volume.Condition
	KeyMissing func(dataset string) bool
	Mounts     map[string]string
	// export returns the kernel's export of the volume that is being checked. ready returns an
	// error if the protocol's server is down.
	export func(protocol string) (export.Status, bool, error)
	ready  func(protocol string) error
}

// with returns a copy of obs for the volume with the given UUID. The copy reads export and
// server status from the given tables instead of from the kernel.
func (obs Observation) with(tables map[string]publish.Table, uuid string) Observation {
	obs.ready = func(protocol string) error { return tables[protocol].Err }
	obs.export = func(protocol string) (export.Status, bool, error) {
		st, ok := tables[protocol].ByUUID[uuid]
		return st, ok, nil
	}
	return obs
}

// ObservePool reads the state of a pool. If the pool is unavailable, ObservePool also
// returns the condition to report for every volume in the pool.
func (ob *Observer) ObservePool(ctx context.Context, p *pool.Pool) (obs Observation, outage *volume.Condition, err error) {
	// Fail on fault.Precondition, which can mean that the parent dataset belongs to another
	// driver. Ignore any other earlier error of the pool, because reading its state is harmless.
	if err := p.Err(); fault.Kind(err) == fault.Precondition {
		return obs, nil, err
	}
	name, _, _ := strings.Cut(p.Parent, "/")
	state, err := ob.cfg.Host.PoolState(ctx, p.Parent)
	switch {
	case errors.Is(err, zfs.ErrNotExist):
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable,
			Message: fmt.Sprintf("pool %s is not imported: %s", name, p.Failover.ImportAdvice("import it"))}, nil
	case err != nil:
		return obs, nil, fmt.Errorf("cannot read the state of pool %s: %w", name, err)
	case state == zfs.Suspended:
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolSuspended,
			Message: fmt.Sprintf("pool %s is suspended: see `zpool status %s`, reconnect its disks and run `zpool clear %s`", name, name, name)}, nil
	case state == "DEGRADED":
		obs.Pool = &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded,
			Message: fmt.Sprintf("pool %s is degraded: see `zpool status %s`", name, name)}
	case state != "ONLINE":
		return obs, &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable,
			Message: fmt.Sprintf("pool %s is %s: see `zpool status %s`", name, state, name)}, nil
	}
	return obs, nil, nil
}

// ObserveAvailablePool is like ObservePool, but returns an outage as fault.Unavailable.
func (ob *Observer) ObserveAvailablePool(ctx context.Context, p *pool.Pool) (Observation, error) {
	v, outage, err := ob.ObservePool(ctx, p)
	if outage != nil {
		return v, fault.New(fault.Unavailable, "%s", outage.Message)
	}
	return v, err
}

// conditions returns the problems of one volume. It omits problems that are caused by
// another reported problem.
func (ob *Observer) conditions(p *pool.Pool, rec *record.Volume, obs Observation) ([]volume.Condition, error) {
	var list []volume.Condition
	if obs.Pool != nil {
		list = append(list, *obs.Pool)
	}
	lost := func(reason, format string, args ...any) []volume.Condition {
		return append(list, volume.Condition{Severity: volume.Inaccessible, Reason: reason, Message: fmt.Sprintf(format, args...)})
	}
	if why := rec.ErrorText(); why != "" {
		return lost(report.PropertiesUnreadable, "%s", why), nil
	}
	if obs.KeyMissing(rec.Dataset.Name) && rec.WantsKey() {
		return lost(report.EncryptionKeyMissing, "%s", ob.keys.LockedMessage(rec)), nil
	}
	if err := ob.keys.Risk(rec); err != nil {
		if obs.KeyMissing(rec.Dataset.Name) {
			return lost(report.WrappedKeyUnusable, "%s", ob.keys.LockedMessage(rec)), nil
		}
		list = append(list, volume.Condition{Severity: volume.Degraded, Reason: report.WrappedKeyUnusable,
			Message: fmt.Sprintf("the volume works, but could not be unlocked again (%v): %s", err, keyring.RescueAdvice)})
	}
	published := len(rec.Publications) > 0
	if rec.Params.Kind() == volume.Filesystem {
		want := p.MountpointOf(rec)
		switch dir, ok := obs.Mounts[rec.Dataset.Name]; {
		case !ok && published, rec.LocalNode() != "" && want != "" && dir != want:
			list = lost(report.NotMounted, "dataset %s is not mounted on the storage host", rec.Dataset.Name)
		case ok && want != "" && dir != want:
			list = lost(report.MountedElsewhere, "dataset %s is mounted at %s, but its mountpoint property is %s: unmount the dataset", rec.Dataset.Name, dir, want)
		}
	}
	if rec.LocalNode() != "" && !ob.publisher.Local().IsGranted(rec) && !ob.pools.IsLocked(rec.ID) {
		return lost(report.NotExported, "the volume is published to node %s, but not granted to it", rec.LocalNode()), nil
	}
	if !published || rec.LocalNode() != "" {
		return list, nil
	}
	list = append(list, syncConditions(p, rec)...)
	if ob.cfg.Exporters[rec.Params.Protocol] == nil {
		return lost(report.ServerUnavailable, "%v", publish.ProtocolDisabledError("the volume", rec.Params.Protocol)), nil
	}
	if err := obs.ready(rec.Params.Protocol); err != nil {
		return lost(report.ServerUnavailable, "%v", err), nil
	}
	st, _, err := obs.export(rec.Params.Protocol)
	if err != nil {
		return nil, err
	}
	if served, isOther := zvoldev.DatasetOf(st.ActualSource); isOther && served != rec.Dataset.Name {
		return lost(report.WrongDisk, "the volume's target serves the zvol %s instead of %s: stop the volume's pods now, which removes the target, and then check the data of both disks",
			served, rec.Dataset.Name), nil
	}
	return append(list, ob.exportConditions(p, rec, st)...), nil
}

// exportConditions compares the kernel's export of a volume with its publications.
func (ob *Observer) exportConditions(p *pool.Pool, rec *record.Volume, st export.Status) []volume.Condition {
	if _, err := ob.publisher.MasterKeyOf(p); err != nil && rec.Params.HasCredentials() && len(rec.Publications) > 0 {
		severity := volume.Inaccessible
		if st.Complete {
			// The existing target still has its passwords, so nodes can log in.
			severity = volume.Degraded
		}
		return []volume.Condition{{Severity: severity, Reason: report.CHAPPairMissing, Message: err.Error()}}
	}
	var unpaired, closed []string
	for _, name := range rec.Nodes() {
		g, err := publish.GrantOf(rec, name)
		if err != nil {
			closed = append(closed, name)
			continue
		}
		if rec.Params.HasCredentials() {
			if ok, err := ob.publisher.AddCredentials(p, rec, &g); err != nil || !ok {
				unpaired = append(unpaired, name)
				continue
			}
		}
		if !ob.cfg.Exporters[rec.Params.Protocol].Admits(st, g) {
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
