package main

import (
	"cmp"
	"io"

	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

// printKeyStatus writes the tables of `tarn keys status`.
func printKeyStatus(w io.Writer, s keyring.Status) error {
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

// printOutcomeTable writes the table of `tarn keys verify`, `rewrap` and `rekey`.
func printOutcomeTable(w io.Writer, list []keyring.Outcome) error {
	rows := [][]string{{"VOLUME", "RESULT"}}
	for _, o := range list {
		if o.Error != "" {
			o.Result += ": " + o.Error
		}
		rows = append(rows, []string{o.Label(), o.Result})
	}
	return printRows(w, rows)
}
