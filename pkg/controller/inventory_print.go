package controller

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// PrintInventory writes the table of `tarn volumes`. The column KMS appears only if a volume
// has a wrapped key.
func PrintInventory(w io.Writer, list []Entry) error { return printRows(w, inventoryRows(list)) }

// PrintWideInventory is like PrintInventory, but adds columns before the condition.
func PrintWideInventory(w io.Writer, list []Entry) error {
	rows := inventoryRows(list)
	at := len(rows[0]) - 1
	rows[0] = slices.Insert(rows[0], at, "USED BY SNAPSHOTS", "DATASET", "UUID", "CLIENTS")
	for i, e := range list {
		rows[i+1] = slices.Insert(rows[i+1], at, volume.Size(e.SnapshotBytes).Rounded(), e.Dataset, orDash(e.UUID),
			cmp.Or(volume.EscapeLine(strings.Join(e.Clients, ",")), "-"))
	}
	return printRows(w, rows)
}

func inventoryRows(list []Entry) [][]string {
	rows := [][]string{{"VOLUME", "OWNER", "PROTOCOL", "SIZE", "USED", "SNAPSHOTS", "PUBLISHED TO", "EXPORT", "KMS", "CONDITION"}}
	for _, e := range list {
		rows = append(rows, []string{e.ID, formatOwner(e), orDash(e.Protocol), volume.Size(e.SizeBytes).Rounded(), volume.Size(e.UsedBytes).Rounded(),
			formatSnapshots(e), orDash(strings.Join(e.nodes(), ",")), e.Export, formatKMS(e), formatConditions(e)})
	}
	if !slices.ContainsFunc(list, func(e Entry) bool { return e.KMS != "" }) {
		column := slices.Index(rows[0], "KMS")
		for i, row := range rows {
			rows[i] = slices.Delete(row, column, column+1)
		}
	}
	return rows
}

func formatKMS(e Entry) string {
	if e.Locked {
		return orDash(e.KMS) + " (locked)"
	}
	return orDash(e.KMS)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return volume.Printable(s)
}

func formatOwner(e Entry) string {
	if e.Ephemeral {
		return strings.TrimSpace(volume.Printable(e.Owner.String()) + " (ephemeral)")
	}
	return orDash(e.Owner.String())
}

// nodes returns the node names without their addresses.
func (e Entry) nodes() []string {
	var names []string
	for _, id := range e.PublishedTo {
		name, _, _ := strings.Cut(id, "@")
		names = append(names, name)
	}
	return names
}

func formatSnapshots(e Entry) string {
	if e.ForeignSnapshots == 0 {
		return fmt.Sprint(e.Snapshots)
	}
	return fmt.Sprintf("%d, %d foreign", e.Snapshots, e.ForeignSnapshots)
}

func formatConditions(e Entry) string {
	if len(e.Conditions) == 0 {
		return "OK"
	}
	var list []string
	for _, c := range e.Conditions {
		list = append(list, fmt.Sprintf("%s %s: %s", c.Severity, c.Reason, c.Message))
	}
	return volume.EscapeLine(strings.Join(list, "; "))
}
