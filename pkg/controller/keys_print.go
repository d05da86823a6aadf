package controller

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// PrintKeyStatus writes the tables of `tarn keys status`.
func PrintKeyStatus(w io.Writer, s KeyStatus) error {
	rows := [][]string{{"KMS", "CURRENT KEY ID", "HEALTH"}}
	for _, k := range s.KMS {
		rows = append(rows, []string{k.Name, k.KeyID, cmp.Or(k.Error, "OK")})
	}
	rows = append(rows, nil, []string{"VOLUME", "KMS", "KEY ID", "STATE", "LOCKED", "SHARES KEY OF"})
	names := map[string]string{}
	for _, e := range s.Volumes {
		names[e.Dataset] = e.Label()
	}
	for _, e := range s.Volumes {
		locked, origin := "no", ""
		if e.Locked {
			locked = "yes"
		}
		if e.EncryptionRoot != e.Dataset {
			origin = cmp.Or(names[e.EncryptionRoot], e.EncryptionRoot)
		}
		rows = append(rows, []string{e.Label(), e.KMS, e.KeyID, e.State, locked, origin})
	}
	return printRows(w, rows)
}

// PrintKeyOutcomes writes the table of `tarn keys verify`, `rewrap` and `rekey`.
func PrintKeyOutcomes(w io.Writer, list []KeyOutcome) error {
	rows := [][]string{{"VOLUME", "RESULT"}}
	for _, o := range list {
		if o.Error != "" {
			o.Result += ": " + o.Error
		}
		rows = append(rows, []string{o.Label(), o.Result})
	}
	return printRows(w, rows)
}

// Label names the dataset in a table or message.
func (h KeyHolder) Label() string {
	if h.Deleted {
		return h.Volume + " (deleted)"
	}
	return cmp.Or(h.Volume, h.Dataset)
}

// printRows writes aligned columns. An empty row starts a new table.
func printRows(w io.Writer, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = cmp.Or(volume.EscapeLine(cell), "-")
		}
		if _, err := fmt.Fprintln(t, strings.Join(row, "\t")); err != nil {
			return err
		}
	}
	return t.Flush()
}
