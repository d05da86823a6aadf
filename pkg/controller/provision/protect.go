package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// ProtectRequest holds the arguments of Protect. It selects the volumes by one of its first three fields.
type ProtectRequest struct {
	// Volumes can have any name of a volume.
	Volumes   []string `json:"volumes,omitempty"`
	Namespace string   `json:"namespace,omitempty"`
	All       bool     `json:"all,omitempty"`
	// Parameters is empty if Protect must only report the policies.
	Parameters map[string]string `json:"parameters,omitempty"`
	// ExceptPools keeps Namespace and All from selecting the volumes of these pools.
	ExceptPools []string `json:"exceptPools,omitempty"`
	// OnlyCheck stops after the validation, so that a router can check all hosts before it changes any.
	OnlyCheck bool `json:"onlyCheck,omitempty"`
}

// Protect changes the policy and the keepDeleted of existing volumes, and passes each result to done. It changes nothing
// unless the request is valid for all of them. After that, the failure of one volume does not stop the others.
func (pr *Provisioner) Protect(ctx context.Context, req ProtectRequest, done func(report.Protection)) error {
	volumes, err := pr.selectVolumes(ctx, req)
	if err != nil {
		return err
	}
	change, rows := class.PolicyChangeOf(req.Parameters), make([]report.Protection, len(volumes))
	if keep, isSet := req.Parameters[class.ParamKeepDeleted]; isSet {
		change[class.ParamKeepDeleted] = keep
	}
	for i, r := range volumes {
		if rows[i], err = pr.protectionAfter(r, change); err != nil {
			return fmt.Errorf("cannot protect volume %s: %w", r.ID, err)
		}
	}
	if req.OnlyCheck {
		return nil
	}
	var failures error
	for i, r := range volumes {
		row := rows[i]
		if len(change) > 0 {
			err = pr.Modify(ctx, r.ID.String(), change)
		} else if r.PolicyErr != nil {
			row.Warning = r.PolicyErr.Error()
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("cannot protect volume %s: %w", r.ID, err))
			continue
		}
		done(row)
	}
	// A listing starts the schedules before the next reconcile.
	for _, p := range pr.pools.All() {
		if len(change) > 0 && slices.ContainsFunc(volumes, func(r *record.Volume) bool { return r.ID.Pool == p.Name }) {
			_, err := op.Get(ctx, pr.pools.Read("list", p.Name), p.ListVolumes)
			failures = errors.Join(failures, err)
		}
	}
	return failures
}

// protectionAfter validates a change, and describes its result.
func (pr *Provisioner) protectionAfter(r *record.Volume, change map[string]string) (report.Protection, error) {
	p, _, err := pr.changePolicy(r, change)
	if err != nil {
		return report.Protection{}, err
	}
	params, err := r.Params.WithKeepDeletedOf(change, p)
	row := report.Protection{
		Owner: record.ReadOwner(r.Dataset), Volume: r.ID.String(), UUID: r.UUID, Snapshots: p.Snapshots.String(), Backup: p.Backup,
		Rebind: p.Rebind, LocalAccess: p.LocalAccess, Warning: p.Warning(r.Params),
		KeepDeleted: class.FormatKeepDeleted(params.TimeInTrash(p.Rebind, pr.bin.DefaultTime())),
	}
	if p.Backup != "" || !p.Backups.IsZero() {
		row.Backups = p.BackupRule().String()
	}
	return row, err
}

// selectVolumes skips ephemeral volumes unless they are named, and the pools that another host has.
func (pr *Provisioner) selectVolumes(ctx context.Context, req ProtectRequest) (list []*record.Volume, err error) {
	for _, name := range req.Volumes {
		r, err := pr.findVolume(ctx, name)
		if err != nil {
			return nil, err
		}
		if r.IsWaitingCopy() { // a backup without a claim would hide its exchange from a later restore
			return nil, fault.New(fault.Precondition, "volume %s waits to replace another, and then gets that one's settings: name that volume", r.ID)
		}
		list = append(list, r)
	}
	for _, p := range pr.pools.All() {
		if !req.All && req.Namespace == "" || p.ImportState().IsAbsent() || slices.Contains(req.ExceptPools, p.Name) {
			continue
		}
		all, err := op.Get(ctx, pr.pools.Read("list", p.Name), p.ListVolumes)
		if err != nil {
			return nil, err
		}
		for _, r := range all {
			if !r.Params.Ephemeral && !r.IsWaitingCopy() && (req.All || record.ReadOwner(r.Dataset).Namespace == req.Namespace) {
				list = append(list, r)
			}
		}
	}
	if len(list) == 0 {
		return nil, fault.New(fault.NotFound, "no volume on this host matches: see `tarn volumes`")
	}
	return list, nil
}

// findVolume reads the volume to which a command's argument refers.
func (pr *Provisioner) findVolume(ctx context.Context, name string) (*record.Volume, error) {
	found, err := pr.pools.FindVolume(ctx, strings.TrimSpace(name))
	if err != nil {
		return nil, err
	}
	id, err := pr.pools.ParseVolumeID(found)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, pr.pools.ReadVolume("read volume", id), func(ctx context.Context) (*record.Volume, error) {
		_, r, err := pr.pools.Load(ctx, id, pool.AllProperties)
		return r, err
	})
}
