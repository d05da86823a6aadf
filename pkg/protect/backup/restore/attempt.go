package restore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file remembers the backup with which a restore has begun. The damaged volume may get further backups, so a
// repeated restore must not simply take the last one.

// AttemptLifetime keeps a forgotten restore from selecting an old backup months later.
const AttemptLifetime = 7 * 24 * time.Hour

// attempt is the value of volume.PropRestoring.
type attempt struct {
	Backup string    `json:"backup"`
	Began  time.Time `json:"began"`
	// These three locate the record.
	pool, dataset, property string
}

func (a attempt) hasExpired() bool { return time.Since(a.Began).Abs() > AttemptLifetime }

// Attempts lists the restores of a host that have begun, and not finished.
type Attempts []attempt

// attemptProperty identifies a restore by its original, its new claim, and how the command has selected the backup.
func attemptProperty(b catalog.Backup, o Options) string {
	claim := o.As
	if owner, err := ownerFor(b, o.As); o.As != "" && err == nil {
		claim = owner.String() // however the user has written it
	}
	sum := sha256.Sum256(fmt.Append(nil, b.UUID, " ", claim, " ", o.IsByName, " ", o.TypedAt))
	return fmt.Sprintf("%s%x", volume.PropRestoring, sum[:8])
}

// Continue returns a volume's backups up to the one with which its restore has begun. hasBegun is false without such a
// restore. If it is true and the list is empty, that backup is damaged or gone.
func (list Attempts) Continue(s catalog.Series, o Options) (_ catalog.Series, hasBegun bool) {
	a, hasBegun := list.find(attemptProperty(s.Newest().Backup, o))
	i := slices.IndexFunc(s, func(e catalog.Entry) bool { return e.ID() == a.Backup && !e.Damaged })
	return s[:i+1], hasBegun
}

func (list Attempts) find(property string) (_ attempt, isLive bool) {
	for _, a := range list {
		if a.property == property && !a.hasExpired() {
			return a, true
		}
	}
	return attempt{}, false
}

// Attempts reads the active pools.
func (h *Host) Attempts(ctx context.Context) (list Attempts, _ error) {
	for _, p := range h.Pools.All() {
		if p.Err() != nil {
			continue
		}
		d, err := op.Get(ctx, h.Pools.Read("restore", p.Name), func(ctx context.Context) (zfs.Dataset, error) {
			return h.ZFS.Get(ctx, p.Dataset(record.IncomingDir))
		})
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return list, pool.WrapError(err, "read the unfinished restores of pool %q", p.Name)
		}
		for _, property := range d.OwnPropertyNames(volume.PropRestoring) {
			a := attempt{pool: p.Name, dataset: d.Name, property: property}
			if raw, _ := d.Own(property); json.Unmarshal([]byte(raw), &a) != nil {
				a.Began = time.Time{} // so that it expires
			}
			list = append(list, a)
		}
	}
	return list, nil
}

// Begin records the backups of a command before its first download, so that a repetition takes the same ones for all
// volumes. It returns o.Attempts with the new records. It only logs a failure, because a restore can succeed without them.
func (h *Host) Begin(ctx context.Context, backups []catalog.Backup, o Options) Attempts {
	all, settings := slices.Clone(o.Attempts), map[*pool.Pool][]zfs.Setting{}
	for _, b := range backups {
		p, err := h.poolFor(b, o)
		if _, hasBegun := o.Attempts.find(attemptProperty(b, o)); err != nil || hasBegun { // the restore reports that error
			continue
		}
		a := attempt{b.ID(), time.Now().UTC(), p.Name, p.Dataset(record.IncomingDir), attemptProperty(b, o)}
		raw, _ := json.Marshal(a) // a string and a present time always have an encoding
		all, settings[p] = append(all, a), append(settings[p], zfs.Setting{Name: a.property, Value: string(raw)})
	}
	for p, list := range settings {
		err := h.Pools.Read("restore", p.Name).Do(ctx, func(ctx context.Context) error { return h.ZFS.SetAll(ctx, p.Dataset(record.IncomingDir), list) })
		if err != nil {
			h.Pools.Log(volume.ID{Pool: p.Name}).WithError(err).Warn("cannot record the backups of a restore, so a repetition may take newer ones")
		}
	}
	return all
}

// End removes the records of a command's backups, and the expired ones. A command with a time also ends those of the
// same command without one. End also works after ctx has ended.
func (h *Host) End(ctx context.Context, backups []catalog.Backup, o Options) {
	timeless := o
	timeless.TypedAt = ""
	for _, a := range o.Attempts {
		isOurs := slices.ContainsFunc(backups, func(b catalog.Backup) bool {
			return a.property == attemptProperty(b, o) || a.property == attemptProperty(b, timeless)
		})
		if !isOurs && !a.hasExpired() {
			continue
		}
		err := h.Pools.Read("restore", a.pool).Do(context.WithoutCancel(ctx), func(ctx context.Context) error { return h.ZFS.Inherit(ctx, a.dataset, a.property) })
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			h.Pools.Log(volume.ID{Pool: a.pool}).WithError(err).Warn("cannot remove the record of a restore")
		}
	}
}
