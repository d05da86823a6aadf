package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// printVolumes writes the table of `tarn volumes`. The conditions follow below it, because their
// messages are too long for a column.
func printVolumes(w io.Writer, list []report.Entry) error {
	err := printVolumeTables(w, withBackups(volumeRows(list), list))
	if err == nil {
		err = printAccess(w, list)
	}
	separator := "\n"
	for _, e := range list {
		if err == nil && len(e.Conditions) > 0 {
			_, err = io.WriteString(w, separator)
			err, separator = errors.Join(err, printParagraph(w, nameOfVolume(e.Owner, e.ID)+": "+formatConditions(e))), ""
		}
	}
	return err
}

// printVolumeTables splits a table that is too wide into one for the exports and one for the space.
// It shortens the IDs last, because people copy them and scripts search for them.
func printVolumeTables(w io.Writer, rows [][]string) error {
	narrowings := []narrowing{
		{"PUBLISHED TO", 16, true}, {"CLAIM", 24, true}, {"PUBLISHED TO", 0, true}, {"KMS", 14, true}, {"CLAIM", 10, true}, {"VOLUME", 10, false},
	}
	if _, excess := measureColumns(rows); excess <= 0 {
		return printNarrowed(w, rows, narrowings...) // escapes can still widen a cell
	}
	if err := printNarrowed(w, withoutColumns(rows, "SIZE", "DATA", "SNAPSHOTS", "RESERVED", "BACKUP"), narrowings...); err != nil {
		return err
	}
	if _, err := io.WriteString(w, "\n"); err != nil {
		return err
	}
	return printNarrowed(w, withoutColumns(rows, "PROTOCOL", "PUBLISHED TO", "EXPORT", "KMS"), narrowings...)
}

// printWideVolumes writes a table with more columns and complete names.
func printWideVolumes(w io.Writer, list []report.Entry) error {
	rows := volumeRows(list)
	rows[0] = append(rows[0], "USED", "SNAPSHOT COUNT", "DATASET", "UUID", "CLIENTS", "CONDITION")
	for i, e := range list {
		rows[i+1] = append(rows[i+1], volume.Size(e.UsedBytes).Rounded(), formatSnapshots(e), e.Dataset, orDash(e.UUID),
			strings.Join(e.Clients, ","), formatConditions(e))
	}
	return printRows(w, withAccess(withBackups(rows, list), list))
}

// volumeRows returns the columns that both tables have. The column KMS appears only if a volume has
// a wrapped key.
func volumeRows(list []report.Entry) [][]string {
	rows := [][]string{{"CLAIM", "VOLUME", "PROTOCOL", "SIZE", "DATA", "SNAPSHOTS", "RESERVED", "PUBLISHED TO", "EXPORT", "KMS"}}
	for _, e := range list {
		snapshots := volume.Size(e.SnapshotBytes).Rounded()
		if n := e.Snapshots + e.ForeignSnapshots; n > 0 {
			snapshots += fmt.Sprintf(" (%d)", n)
		}
		rows = append(rows, []string{formatOwner(e), e.ID, orDash(e.Protocol), volume.Size(e.SizeBytes).Rounded(), volume.Size(e.DataBytes).Rounded(),
			snapshots, volume.Size(e.ReservedBytes).Rounded(), orDash(strings.Join(e.Nodes(), ",")), e.Export, formatKMS(e)})
	}
	if !slices.ContainsFunc(list, func(e report.Entry) bool { return e.KMS != "" }) {
		return withoutColumns(rows, "KMS")
	}
	return rows
}

// withBackups adds a last column if a volume has backups.
func withBackups(rows [][]string, list []report.Entry) [][]string {
	if slices.ContainsFunc(list, func(e report.Entry) bool { return e.Backup != report.Backup{} }) {
		rows[0] = append(rows[0], "BACKUP")
		for i, e := range list {
			rows[i+1] = append(rows[i+1], formatLastBackup(e.Backup, time.Now()))
		}
	}
	return rows
}

// withAccess adds a last column if a published volume has local access.
func withAccess(rows [][]string, list []report.Entry) [][]string {
	if !slices.ContainsFunc(list, func(e report.Entry) bool { return e.Access.Way != "" }) {
		return rows
	}
	rows[0] = append(rows[0], "ACCESS")
	for i, e := range list {
		rows[i+1] = append(rows[i+1], formatAccess(e.Access))
	}
	return rows
}

// printAccess adds a table of the published volumes with local access, if there are any.
func printAccess(w io.Writer, list []report.Entry) error {
	rows := [][]string{{"CLAIM", "ACCESS"}}
	for _, e := range list {
		if e.Access.Way != "" {
			rows = append(rows, []string{cmp.Or(e.Owner.String(), e.ID), formatAccess(e.Access)})
		}
	}
	if len(rows) == 1 {
		return nil
	}
	_, err := fmt.Fprintln(w)
	return errors.Join(err, printNarrowed(w, rows, narrowing{"CLAIM", 24, true}))
}

func formatAccess(a report.Access) string {
	if a.Way == "" {
		return "-"
	}
	return a.Way + ", because " + a.Reason
}

func formatLastBackup(b report.Backup, now time.Time) string {
	age := formatSnapshotAge(now.Sub(b.Last))
	switch {
	case b.PolicyError != "":
		return "invalid policy"
	case b.Target == "":
		return "-"
	case b.Last.IsZero():
		age = "never"
	}
	if status.IsBackupOverdue(b, now) {
		return age + " (overdue)"
	}
	return age
}

func formatKMS(e report.Entry) string {
	if e.Locked {
		return orDash(e.KMS) + " (locked)"
	}
	return orDash(e.KMS)
}

func formatOwner(e report.Entry) string {
	if e.Ephemeral {
		return strings.TrimSpace(volume.Printable(e.Owner.String()) + " (ephemeral)")
	}
	return orDash(e.Owner.String())
}

func formatSnapshots(e report.Entry) string {
	if e.ForeignSnapshots == 0 {
		return fmt.Sprint(e.Snapshots)
	}
	return fmt.Sprintf("%d, %d foreign", e.Snapshots, e.ForeignSnapshots)
}

func formatConditions(e report.Entry) string {
	if len(e.Conditions) == 0 {
		return "OK"
	}
	var list []string
	for _, c := range e.Conditions {
		list = append(list, fmt.Sprintf("%s %s: %s", c.Severity, c.Reason, c.Message))
	}
	return terminal.EscapeLine(strings.Join(list, "; "))
}
