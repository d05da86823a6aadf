package controller

import (
	"io"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// PrintOrphans writes the table of `tarn orphans`.
func PrintOrphans(w io.Writer, list []Orphan) error {
	rows := [][]string{{"KIND", "NAME", "BYTES", "REMOVABLE", "WHY"}}
	for _, o := range list {
		bytes := "-"
		if o.Bytes > 0 {
			bytes = volume.Size(o.Bytes).Rounded()
		}
		rows = append(rows, []string{o.Kind, volume.Printable(o.Name), bytes, o.Removal, o.Why})
	}
	return printRows(w, rows)
}
