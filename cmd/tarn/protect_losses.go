package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// scheduleChange has the schedules of one volume before and after `tarn protect`.
type scheduleChange struct {
	report.Protection
	before, after class.Policy
}

// lossesOfProtect describes the snapshots and backups that only the present schedules keep.
func lossesOfProtect(c *cobra.Command, hosts *client.Hosts, req provision.ProtectRequest) (losses []string, _ error) {
	changes, err := scheduleChanges(c, hosts, req)
	if err != nil {
		return nil, err
	}
	shorter := slices.DeleteFunc(slices.Clone(changes), func(s scheduleChange) bool { return !isShorter(s.before.Snapshots, s.after.Snapshots) })
	if len(shorter) > 0 {
		if losses, err = lostSnapshots(c, hosts, shorter); err != nil {
			return nil, err
		}
	}
	setsSchedule := req.Parameters[class.ParamBackups] != ""
	shorter = slices.DeleteFunc(changes, func(s scheduleChange) bool { return !s.mayExpireBackups(setsSchedule) })
	if len(shorter) == 0 {
		return losses, nil
	}
	return append(losses, lostBackups(c, hosts, shorter)...), nil
}

// mayExpireBackups reports whether the repository must be listed. A target that the volume has used earlier can still have
// backups from a longer schedule.
func (s scheduleChange) mayExpireBackups(setsSchedule bool) bool {
	switch {
	case s.after.Backup == "":
		return false
	case s.after.Backup == s.before.Backup:
		return isShorter(s.before.BackupRule(), s.after.BackupRule())
	}
	resumesOwnSchedule := s.before.Backup == "" && !s.after.Backups.IsZero()
	return setsSchedule || resumesOwnSchedule
}

// isShorter knows that the zero rule keeps everything.
func isShorter(before, after retention.Rule) bool {
	return !after.IsZero() && (before.IsZero() || after.AtLeast(before) != after)
}

func scheduleChanges(c *cobra.Command, hosts *client.Hosts, req provision.ProtectRequest) (list []scheduleChange, _ error) {
	change := class.PolicyChangeOf(req.Parameters)
	if change[class.ParamSnapshots]+change[class.ParamBackup]+change[class.ParamBackups] == "" {
		return nil, nil
	}
	var present []report.Protection
	req.Parameters = nil
	if _, err := client.Call(c.Context(), hosts, api.Protect, req, func(p report.Protection) { present = append(present, p) }); len(present) == 0 {
		return nil, err // after any other error, the change itself reports the pools that are missing
	}
	for _, p := range present {
		stored := class.PolicyChange{class.ParamSnapshots: orOff(p.Snapshots), class.ParamBackup: orOff(p.Backup), class.ParamBackups: orOff(p.Backups)}
		before, err := stored.Apply(class.Policy{}, class.Params{})
		if err != nil {
			return nil, err
		}
		after, err := change.Apply(before, class.Params{})
		if err != nil {
			return nil, fmt.Errorf("cannot protect volume %s: %w", p.Volume, err)
		}
		list = append(list, scheduleChange{p, before, after})
	}
	return list, nil
}

func orOff(value string) string { return cmp.Or(value, class.PolicyOff) }

func lostSnapshots(c *cobra.Command, hosts *client.Hosts, changes []scheduleChange) (losses []string, _ error) {
	times, isListed := map[string][]time.Time{}, map[string]bool{}
	for _, s := range changes {
		if pool, _, _ := strings.Cut(s.Volume, "/"); !isListed[pool] {
			list, err := client.Call(c.Context(), hosts, api.ListSnapshots, pool, nil)
			if err != nil {
				return nil, err
			}
			isListed[pool] = true
			for _, e := range list {
				if at, isScheduled := record.ScheduledTime(e.Name); isScheduled && e.Kind == report.KindScheduled && !e.VolumeDeleted {
					times[e.Volume] = append(times[e.Volume], at)
				}
			}
		}
		lost := lostTimes(s.before.Snapshots, s.after.Snapshots, times[s.Volume])
		losses = append(losses, s.describeLoss("snapshots", s.after.Snapshots, lost, len(times[s.Volume]))...)
	}
	return losses, nil
}

func lostBackups(c *cobra.Command, hosts *client.Hosts, changes []scheduleChange) (losses []string) {
	all, failures := listBackupsBriefly(c.Context(), hosts, backup.Scope{})
	for _, s := range changes {
		losses = append(losses, s.lostAmong(s.backupsAmong(all))...)
	}
	return append(losses, prefixed("the new schedule may destroy backups that cannot be listed: ", failures)...)
}

// backupsAmong returns all backups in the new target of each volume that has had the claim or its ID.
func (s scheduleChange) backupsAmong(all []backup.Row) (entries []catalog.Entry) {
	isOfClaim := map[string]bool{s.UUID: true}
	for _, b := range all {
		isOfClaim[b.UUID] = isOfClaim[b.UUID] || b.Volume == s.Volume || b.Owner.HasClaimOf(s.Owner)
	}
	for _, b := range all {
		if b.Target == s.after.Backup && isOfClaim[b.UUID] {
			entries = append(entries, b.Entry)
		}
	}
	return entries
}

func (s scheduleChange) lostAmong(entries []catalog.Entry) (losses []string) {
	name, rule := nameOfVolume(s.Owner, s.Volume), s.after.BackupRule()
	if len(entries) == 0 {
		return nil
	}
	// Only a volume's own backups tell which volumes it has replaced.
	if !slices.ContainsFunc(entries, func(e catalog.Entry) bool { return e.UUID == s.UUID }) {
		return []string{fmt.Sprintf("%s: the schedule %s may destroy some of its %d earlier backups for good", name, rule, len(entries))}
	}
	var lost []time.Time
	for _, e := range catalog.LostWith(entries, s.UUID, rule, time.Now()) {
		if lost = append(lost, e.Time); e.UUID != s.UUID && e.ID() == lastOf(entries, e.UUID) {
			losses = append(losses, fmt.Sprintf("%s: the new schedule destroys the last backup of its replaced data, from %s", name, printTime(e.Time)))
		}
	}
	return append(losses, s.describeLoss("backups", rule, lost, len(entries))...)
}

// lastOf returns the ID of a volume's last backup, which must exist.
func lastOf(entries []catalog.Entry, uuid string) string {
	own := slices.DeleteFunc(slices.Clone(entries), func(e catalog.Entry) bool { return e.UUID != uuid })
	return slices.MaxFunc(own, func(a, b catalog.Entry) int { return cmp.Compare(a.Serial, b.Serial) }).ID()
}

// lostTimes returns those that only the first rule keeps. The times must be in the order of creation.
func lostTimes(before, after retention.Rule, times []time.Time) (lost []time.Time) {
	wasKept := before.Keep(times)
	for i, isKept := range after.Keep(times) {
		if wasKept[i] && !isKept {
			lost = append(lost, times[i])
		}
	}
	return lost
}

// describeLoss returns one line, or none.
func (s scheduleChange) describeLoss(what string, rule retention.Rule, lost []time.Time, total int) []string {
	if len(lost) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: the schedule %s destroys %d of its %d %s for good, from %s to %s",
		nameOfVolume(s.Owner, s.Volume), rule, len(lost), total, what, printTime(lost[0]), printTime(lost[len(lost)-1]))}
}
