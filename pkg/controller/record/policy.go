package record

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// storedPolicy is the value of volume.PropPolicy.
type storedPolicy struct {
	class.Policy
	BackupSince time.Time `json:"backupSince,omitzero"`
}

// ReadPolicy returns the policy of a volume's dataset, and the time at which its target was set.
func ReadPolicy(d zfs.Dataset) (p class.Policy, backupSince time.Time, err error) {
	var stored storedPolicy
	if raw, ok := d.Own(volume.PropPolicy); ok {
		if err := json.Unmarshal([]byte(raw), &stored); err != nil {
			return p, backupSince, fault.New(fault.Precondition, "invalid property %s on %s (%v): set the policy again with `tarn protect`", volume.PropPolicy, d.Name, err)
		}
	}
	return stored.Policy, stored.BackupSince, nil
}

// PolicySettings returns the property that stores a policy, or nil for the zero policy.
func PolicySettings(p class.Policy, backupSince time.Time) ([]zfs.Setting, error) {
	if p == (class.Policy{}) {
		return nil, nil
	}
	s, err := policySetting(p, backupSince)
	return []zfs.Setting{s}, err
}

func policySetting(p class.Policy, backupSince time.Time) (zfs.Setting, error) {
	if p.Backup == "" {
		backupSince = time.Time{}
	}
	return jsonSetting(volume.PropPolicy, storedPolicy{p, backupSince.UTC().Truncate(time.Second)})
}

// ChangedPolicy returns the property that replaces the volume's policy, or nil if it already has p.
func (r *Volume) ChangedPolicy(p class.Policy, now time.Time) ([]zfs.Setting, error) {
	if p == r.Policy && r.PolicyErr == nil {
		return nil, nil
	}
	since := r.BackupSince
	if p.Backup != r.Policy.Backup {
		since = now
	}
	s, err := policySetting(p, since)
	return []zfs.Setting{s}, err
}

// HasHadPolicy reports whether the volume has or once had a policy, and may thus have scheduled snapshots.
func (r *Volume) HasHadPolicy() bool {
	_, stored := r.Dataset.Own(volume.PropPolicy)
	return stored
}

// MayRebind reports whether the volume has rebind, or has a damaged policy that mentions it.
func (r *Volume) MayRebind() bool {
	raw, _ := r.Dataset.Own(volume.PropPolicy)
	mayHaveHadIt := r.PolicyErr != nil && strings.Contains(raw, class.ParamRebind)
	return r.Policy.Rebind || mayHaveHadIt
}

// backupMark is the value of volume.PropBackup.
type backupMark struct {
	UUID   string    `json:"uuid"`
	Target string    `json:"target"`
	Time   time.Time `json:"time"`
	Missed time.Time `json:"missed,omitzero"`
	// IsBehind is true if the backup of Missed is from before a promotion.
	IsBehind bool `json:"behind,omitempty"`
	// Claim is the one that the volume had at that time. It is empty before version 0.7.0.
	Claim string `json:"claim,omitempty"`
}

// backupMark returns the zero value unless the property belongs to the volume and its current target.
func (r *Volume) backupMark() backupMark {
	m, ok := readJSON[backupMark](r.Dataset, volume.PropBackup)
	if !ok || m.UUID != r.UUID || m.Target != r.Policy.Backup {
		return backupMark{}
	}
	return m
}

// LastBackup returns the time of the volume's last backup to its current target, or the zero time.
func (r *Volume) LastBackup() time.Time { return r.backupMark().Time }

// HasMovedSinceBackup reports whether the volume has got another claim since its last backup.
func (r *Volume) HasMovedSinceBackup() bool {
	claim := r.backupMark().Claim
	return claim != "" && claim != ReadOwner(r.Dataset).String()
}

// MissedBackup returns the time of the last backup that the volume had not recorded when Tarn found it in the
// repository, or the zero time. After the promotion of a standby, such a backup can have newer data than the volume.
func (r *Volume) MissedBackup() time.Time { return r.backupMark().Missed }

// BackupAhead is like MissedBackup, but only for a backup of the host that a promoted standby has replaced. It lasts
// until a user removes the property.
func (r *Volume) BackupAhead() time.Time {
	if m := r.backupMark(); m.IsBehind {
		return m.Missed
	}
	return time.Time{}
}

// MissedBackup describes a backup that a volume had not recorded.
type MissedBackup struct {
	Time              time.Time
	IsBeforePromotion bool
}

// BackupSetting returns the property that the three methods above read. If missed is zero, the stored value stays. So does
// a backup from before a promotion, unless another promotion has followed.
func (r *Volume) BackupSetting(last time.Time, missed MissedBackup) (zfs.Setting, error) {
	m := r.backupMark()
	if missed.IsBeforePromotion || !missed.Time.IsZero() && !m.IsBehind {
		m.Missed, m.IsBehind = missed.Time.UTC(), missed.IsBeforePromotion
	}
	m.UUID, m.Target, m.Time, m.Claim = r.UUID, r.Policy.Backup, last.UTC(), ReadOwner(r.Dataset).String()
	return jsonSetting(volume.PropBackup, m)
}

// The leftovers of backups, besides the snapshots with BackupPrefix.
const (
	// BackupBookmark marks the state of a volume in its last backup.
	BackupBookmark = "tarn-backup"
	// RestorePrefix starts the name of a child of IncomingDir that a restore is filling. BackupPrefix
	// starts that of a clone that a backup is reading.
	RestorePrefix = ".restore."
)

// scheduledLayout is the name of a scheduled snapshot. The name of a CSI snapshot never has a colon.
// There is no leading dot, so that `ls .zfs/snapshot` shows the name.
const scheduledLayout = "tarn-auto.2006-01-02T15:04:05Z"

// ScheduledName returns the short name of the scheduled snapshot of the given time.
func ScheduledName(t time.Time) string { return t.UTC().Format(scheduledLayout) }

// ScheduledTime returns the time in a scheduled snapshot's short or full name. It returns false unless
// the name is exactly a result of ScheduledName.
func ScheduledTime(name string) (time.Time, bool) {
	name = name[strings.IndexByte(name, '@')+1:]
	t, err := time.Parse(scheduledLayout, name)
	return t, err == nil && ScheduledName(t) == name
}

// IsScheduled reports whether a short or full name is that of a scheduled snapshot.
func IsScheduled(name string) bool {
	_, ok := ScheduledTime(name)
	return ok
}
