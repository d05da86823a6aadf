package mover

import (
	"context"
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// journal holds what an undo needs. It is the value of volume.PropImport, and is written before each change.
type journal struct {
	// From is the dataset's old name. GUID tells the dataset from its copies, which get its properties too.
	From string `json:"from"`
	GUID string `json:"guid"`
	// Since is the transaction group of the safety snapshot.
	Since int64 `json:"since"`
	// Properties has the dataset's own values, and "" for a property that it did not set.
	Properties map[string]string `json:"properties"`
	// SizeBytes is the size of the volume to which the quotas among Properties correspond.
	SizeBytes  int64           `json:"sizeBytes,omitempty"`
	WasMounted bool            `json:"mounted,omitempty"`
	Disk       *oldtarget.Disk `json:"disk,omitempty"`
}

// readJournal returns nil if the dataset has no journal.
func readJournal(d zfs.Dataset) (j *journal, _ error) {
	text, exists := d.Own(volume.PropImport)
	if exists && (json.Unmarshal([]byte(text), &j) != nil || j == nil || j.Properties == nil) {
		return nil, refusal("the property %s of %s is invalid: remove it with `zfs inherit`, which ends the undo", volume.PropImport, d.Name)
	}
	return j, nil
}

func (j *journal) setting() (zfs.Setting, error) {
	text, err := json.Marshal(j)
	return zfs.Setting{Name: volume.PropImport, Value: string(text)}, err
}

// remember stores the journal with the given properties. It keeps the values from an earlier attempt, which may
// already have changed the dataset.
func (c *call) remember(ctx context.Context, properties ...string) error {
	for _, name := range properties {
		_, isKnown := c.journal.Properties[name]
		if _, applies := c.dataset.Value(name); applies && !isKnown {
			c.journal.Properties[name], _ = c.dataset.Own(name)
		}
	}
	s, err := c.journal.setting()
	if err == nil {
		err = c.ZFS.SetAll(ctx, c.dataset.Name, []zfs.Setting{s})
	}
	return pool.WrapError(err, "record the import on %s", c.dataset.Name)
}

func guidOf(d zfs.Dataset) string {
	guid, _ := d.Value("guid")
	return guid
}

// isOriginal reports whether the journal was written on this dataset, and not on the source of a copy.
func (c *call) isOriginal() bool { return c.journal != nil && c.journal.GUID == guidOf(c.dataset) }
