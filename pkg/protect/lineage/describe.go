package lineage

import (
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Stamp returns a time as messages show it.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Describe returns the UUID of a volume, with the date and the origin of its data.
func Describe(c reassign.Candidate) string {
	facts := []string{c.Volume, whereabouts(c)}
	switch {
	case !c.Restored.IsUnused:
	case c.Restored.IsSalvaged():
		facts = append(facts, "an unused salvage of a damaged backup of "+Stamp(c.Restored.SalvageOf))
	case c.Restored.CopyOf.IsZero():
		facts = append(facts, "an unused replica")
	default:
		facts = append(facts, "an unused copy of a backup of "+Stamp(c.Restored.CopyOf))
	}
	if text := Origin(c); text != "" {
		facts = append(facts, text)
	}
	return fmt.Sprintf("%s (%s)", c.UUID, strings.Join(facts, ", "))
}

func whereabouts(c reassign.Candidate) string {
	switch c.Place {
	case record.InPool:
		return "in the pool"
	case record.InTrash:
		return "in the trash since " + Stamp(c.Time)
	case record.InBackup:
		return "backups from " + Stamp(c.Since) + " to " + Stamp(c.Time)
	case record.Lost:
		return "chosen at " + Stamp(c.Time) + ", and lost without a backup"
	}
	return fmt.Sprintf("%s after its deletion at %s", c.Place, Stamp(c.Time))
}

// Origin names the installation or cluster of a volume, and the host of a backup. It returns "" if all are unknown.
func Origin(c reassign.Candidate) (text string) {
	switch {
	case c.Backup.Installation != "":
		text = "installation " + c.Backup.Installation
	case c.Assignment.Cluster != "":
		text = "cluster " + c.Assignment.Cluster
	}
	if text != "" && c.Backup.Host != "" {
		text += " on host " + c.Backup.Host
	}
	return volume.Printable(text)
}

// String describes all volumes.
func (list Volumes) String() string {
	var texts []string
	for _, c := range list {
		texts = append(texts, Describe(c))
	}
	return strings.Join(texts, " and ")
}
