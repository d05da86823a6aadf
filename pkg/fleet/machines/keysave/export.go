package keysave

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// lastExport describes a host's last export to a file.
type lastExport struct {
	Time time.Time `json:"time"`
	// Keys has the digest of each volume's volume.PropKey, by UUID.
	Keys map[string]string `json:"keys"`
}

func lastExportFile(stateDir string) string { return filepath.Join(stateDir, "last-export.json") }

func digest(keyRecord string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(keyRecord))) }

// RecordExport stores which keys an export has, for CheckExport. An export that could not read all pools and keys
// keeps the record of the other volumes, because the file has only their earlier keys.
func RecordExport(stateDir string, exported []keyring.Backup, isComplete bool, now time.Time) error {
	last := lastExport{Time: now.UTC(), Keys: map[string]string{}}
	if !isComplete {
		var earlier lastExport
		if _, err := atomicfile.ReadRecord(lastExportFile(stateDir), &earlier); err != nil && !atomicfile.IsDamaged(err) {
			return err
		}
		maps.Copy(last.Keys, earlier.Keys)
	}
	for _, b := range exported {
		last.Keys[b.UUID] = digest(b.Properties[volume.PropKey])
	}
	text, err := atomicfile.EncodeRecord(last)
	if err := cmp.Or(err, atomicfile.MkdirAll(stateDir, 0o700)); err != nil {
		return err
	}
	return atomicfile.Replace(lastExportFile(stateDir), text, 0o600)
}

// CheckExport names the volumes whose wrapped key has changed since the last export. It omits the volumes that the export
// never had, because a cluster creates volumes all the time, and each stores its own key.
func CheckExport(stateDir string, pools []report.Pool) (outdated, unreadable error) {
	var last lastExport
	if _, err := atomicfile.ReadRecord(lastExportFile(stateDir), &last); err != nil {
		return nil, err
	}
	var changed []string
	for _, p := range pools {
		for _, v := range p.Volumes {
			if exported := last.Keys[v.UUID]; exported != "" && v.KeyRecord != "" && exported != digest(v.KeyRecord) {
				changed = append(changed, v.ID)
			}
		}
	}
	if changed == nil {
		return nil, nil
	}
	return fmt.Errorf("the wrapped keys of %s have changed since the export of %s: run `tarn keys export --output FILE` on their host", report.JoinNames(changed), last.Time.Format(time.RFC3339)), nil
}
