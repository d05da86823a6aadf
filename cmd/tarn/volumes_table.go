package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// printVolumes writes the table of `tarn volumes`. The column KMS appears only if a volume
// has a wrapped key.
func printVolumes(w io.Writer, list []report.Entry) error { return printRows(w, volumeRows(list)) }

// printWideVolumes is like printVolumes, but adds columns before the condition.
func printWideVolumes(w io.Writer, list []report.Entry) error {
	rows := volumeRows(list)
	at := len(rows[0]) - 1
	rows[0] = slices.Insert(rows[0], at, "USED BY SNAPSHOTS", "DATASET", "UUID", "CLIENTS")
	for i, e := range list {
		rows[i+1] = slices.Insert(rows[i+1], at, volume.Size(e.SnapshotBytes).Rounded(), e.Dataset, orDash(e.UUID),
			cmp.Or(volume.EscapeLine(strings.Join(e.Clients, ",")), "-"))
	}
	return printRows(w, rows)
}

func volumeRows(list []report.Entry) [][]string {
	rows := [][]string{{"VOLUME", "OWNER", "PROTOCOL", "SIZE", "USED", "SNAPSHOTS", "PUBLISHED TO", "EXPORT", "KMS", "CONDITION"}}
	for _, e := range list {
		rows = append(rows, []string{e.ID, formatOwner(e), orDash(e.Protocol), volume.Size(e.SizeBytes).Rounded(), volume.Size(e.UsedBytes).Rounded(),
			formatSnapshots(e), orDash(strings.Join(e.Nodes(), ",")), e.Export, formatKMS(e), formatConditions(e)})
	}
	if !slices.ContainsFunc(list, func(e report.Entry) bool { return e.KMS != "" }) {
		column := slices.Index(rows[0], "KMS")
		for i, row := range rows {
			rows[i] = slices.Delete(row, column, column+1)
		}
	}
	return rows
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
	return volume.EscapeLine(strings.Join(list, "; "))
}
