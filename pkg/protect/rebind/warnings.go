package rebind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file builds the warnings about data that a claim does not get. They contain dates instead of ages, so that
// a retry creates no further event.

// maxNamed limits the volumes in an event.
const maxNamed = 3

func (b *Binder) warnAll(ctx context.Context, claim kube.Claim, messages []string) {
	for _, message := range messages {
		b.recordEvent(ctx, claim, kube.ReasonEarlierVolume, message)
	}
}

func firstOf(list lineage.Volumes) lineage.Volumes { return list[:min(len(list), maxNamed)] }

// toGet returns the steps that give a bound claim other data. They end with the annotation's value.
func toGet(list lineage.Volumes, how string) string {
	value := "UUID"
	if len(list) == 1 {
		value = list[0].UUID
	}
	return fmt.Sprintf("to get that data, save any new data, %s with the annotation %s=%s", how, volume.RebindAnnotation, value)
}

const recreate = "and recreate the claim"

// warnings describes the data that the claim misses with the chosen volume, or with an empty one if chosen is nil.
func (s *search) warnings(chosen *reassign.Candidate) (list []string) {
	if chosen == nil {
		return s.emptyWarnings()
	}
	if unused := firstOf(s.passedOver(*chosen)); len(unused) > 0 {
		list = append(list, fmt.Sprintf("the claim gets the volume %s instead of %s: %s", lineage.Describe(*chosen), unused, toGet(unused, recreate)))
	}
	if from := s.backupOf(*chosen); from != nil && s.wanted == "" && s.isOfUnnamedStranger(*from) {
		list = append(list, fmt.Sprintf("the claim gets data that another cluster has written, from %s: if that cluster is not this one's predecessor, "+
			"recreate the claim with %s=%s, and set installation in the backup target of each", lineage.Describe(*from), volume.RebindAnnotation, volume.RebindEmpty))
	}
	if s.unsearched != nil && (s.wanted == "" || s.wantedOrigin() != "") {
		list = append(list, fmt.Sprintf("the claim gets the volume %s, but a backup may have newer data: %v", lineage.Describe(*chosen), s.unsearched))
	}
	if chosen.Backup.Lacks != "" && chosen.Restored.IsUnused {
		list = append(list, "the claim's volume was restored without "+chosen.Backup.Lacks)
	}
	if from := s.backupOf(*chosen); from != nil && !from.Backup.Ahead.IsZero() {
		list = append(list, fmt.Sprintf("the claim's backup is of %s, but another claim of its namespace has one of %s: if they must match, restore both with `tarn backup restore --at`",
			lineage.Stamp(from.Time), lineage.Stamp(from.Backup.Ahead)))
	}
	if missed := s.missedBackup(*chosen); !missed.IsZero() {
		list = append(list, fmt.Sprintf("the claim's volume may be an older state, as on a standby: its backup of %[1]s has data that the pool has not recorded; "+
			"for that data, run `tarn backup restore %[2]s --at %[1]s --as %[3]s`", lineage.Stamp(missed), chosen.UUID, s.owner))
	}
	dataTime := timeOfData(*chosen)
	for _, c := range lineage.Merge(s.all()) {
		if c.Place == record.InBackup && c.Backup.Standing != reassign.Concurrent && !c.Restored.IsUnused && c.Backup.Skipped.After(dataTime) {
			list = append(list, fmt.Sprintf("the claim's backup of %s is damaged, so it gets the data of %s", lineage.Stamp(c.Backup.Skipped), lineage.Stamp(dataTime)))
		}
	}
	for _, c := range s.local {
		if !lineage.HasData(c) && !c.Restored.IsUnused && c.Time.After(dataTime) {
			list = append(list, fmt.Sprintf("the claim lacks the writes between %s and the deletion of its volume %s at %s: that volume %s",
				lineage.Stamp(dataTime), c.Volume, lineage.Stamp(c.Time), fate(c.Place)))
		}
	}
	for _, c := range s.others {
		if c.Backup.Standing == reassign.Unconfirmed && c.Time.After(dataTime) && !slices.ContainsFunc(s.local, func(local reassign.Candidate) bool { return local.UUID == c.UUID && lineage.HasData(local) }) {
			list = append(list, "the claim may lack newer data: "+source.UnconfirmedError(c).Error())
		}
	}
	return list
}

// isOfUnnamedStranger reports whether backups are from another cluster, and neither a name nor a pool connects the two.
func (s *search) isOfUnnamedStranger(c reassign.Candidate) bool {
	return c.Choice.Cluster != s.cluster && c.Backup.Standing != reassign.Own && !c.Backup.IsNamed
}

// missedLifetime is the time for which retention keeps the last backup before a promotion.
const missedLifetime = 30 * 24 * time.Hour

// missedBackup returns the time of a backup that may have newer data than its own volume, or zero. The host notes
// such a backup in its first run of backups, which may not have ended yet.
func (s *search) missedBackup(chosen reassign.Candidate) time.Time {
	for _, c := range s.backups {
		if saved := chosen.Backup.Saved; c.UUID == chosen.UUID && lineage.IsAtHand(chosen) && !saved.IsZero() && c.Backup.Changed.After(saved) && c.Backup.Standing == reassign.Own {
			return c.Time
		}
	}
	if time.Since(chosen.Backup.Missed) < missedLifetime {
		return chosen.Backup.Missed
	}
	return time.Time{}
}

// passedOver returns the volumes that a user may have expected instead of chosen.
func (s *search) passedOver(chosen reassign.Candidate) lineage.Volumes {
	last, source := s.decision().Last, s.backupOf(chosen)
	return lineage.Merge(s.all()).Only(func(c reassign.Candidate) bool {
		switch {
		case c.UUID == chosen.UUID || !lineage.HasData(c) || !c.Choice.Discarded.IsZero():
			return false
		case source != nil && c.UUID == source.UUID:
			return c.Backup.Changed.After(chosen.Restored.DataTime()) && c.Backup.Data != chosen.Choice.Source
		case s.wanted != "": // the user has chosen among rivals, unless the annotation is a leftover
			return len(last) == 1 && last[0].UUID == c.UUID || c.UUID == input.Word(s.wanted)
		case c.Backup.Standing == reassign.Concurrent:
			return false
		case c.Restored.IsUnused && c.Place == record.InPool && chosen.Restored.IsUnused:
			return true // it may have been repaired on the host
		}
		return !last[0].Choice.Lists(c.UUID) && !slices.Contains(last[0].Restored.Predecessors, c.UUID)
	})
}

// timeOfData returns the time up to which a volume has the claim's writes.
func timeOfData(c reassign.Candidate) time.Time {
	switch {
	case c.Restored.IsUnused:
		return cmp.Or(c.Restored.DataTime(), c.Time)
	case c.Place == record.InPool:
		return cmp.Or(c.Restored.Last, time.Now())
	}
	return c.Time
}

func (s *search) emptyWarnings() []string {
	last := s.lastData()
	switch foreign := s.others.Only(func(c reassign.Candidate) bool { return c.Backup.Standing == reassign.Foreign }); {
	case len(last) > 0 && s.isInherited:
		return []string{fmt.Sprintf("the claim has an empty volume instead of its earlier volume %s, as the previous claim's annotation has asked", last)}
	case len(last) > 0 && s.wanted != "":
		return []string{fmt.Sprintf("the claim has an empty volume instead of its earlier volume %s: remove the annotation %s from its manifest, or the next claim starts empty too", last, volume.RebindAnnotation)}
	case len(last) > 0:
		return []string{fmt.Sprintf("the claim has an empty volume, because its earlier volume %s has no backup", last)}
	case len(foreign) > 0 && s.wanted == "":
		return []string{fmt.Sprintf("the claim has an empty volume, because only other installations have backups of it, such as %s: an administrator can copy them with `tarn backup restore`", lineage.Origin(foreign[0]))}
	}
	return nil
}

// lastData returns the volume with the claim's last data, or some of its rivals. It ignores the annotation.
func (s *search) lastData() lineage.Volumes {
	d := lineage.Decide(s.all().Only(func(c reassign.Candidate) bool { return !c.IsNamed(s.owner.Volume) }), s.cluster)
	if len(d.Last) == 0 {
		return firstOf(d.LostTo(lineage.UnusedCopy))
	}
	return firstOf(d.Last)
}

// sourceWarnings warns a claim with a data source that its earlier data stays unused. silence is the error of
// askPools.
func (s *search) sourceWarnings(silence error) []string {
	if text := s.unusedData(silence, "and recreate the claim without its data source and"); text != "" {
		return []string{"the claim starts from its data source, " + text}
	}
	return nil
}

// unusedData describes the earlier data of a claim that gets none of it, and how to get it. It returns "" if the
// claim definitely has no such data.
func (s *search) unusedData(silence error, how string) string {
	if last := s.lastData().Only(lineage.HasData); len(last) > 0 {
		return fmt.Sprintf("instead of its earlier volume %s: %s", last, toGet(last, how))
	}
	if err := cmp.Or(silence, silenceError(s.unsearched)); err != nil {
		return fmt.Sprintf("but it may have had earlier data: without its data source, it would report: %v", err)
	}
	return ""
}
