package ephemeral

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// recordVersion is the version of the record format. Increase it whenever a format change
// could make an older daemon misread a record.
const recordVersion = 1

// The states of a volume.
const (
	// statePending means that the volume may or may not have been created.
	statePending = "begun"
	// stateCreated means that the volume exists and belongs to this node.
	stateCreated = "made"
	// statePublished means that the volume has been mounted at the target path at least once.
	statePublished = "published"
)

// A record is the persistent state of one ephemeral volume. The record is written before the
// volume is created, and removed after the volume is destroyed. It contains no secrets or
// mount flags.
type record struct {
	Version int `json:"version"`
	// Handle is the orchestrator's ID of the volume. VolumeID is the controller's ID.
	Handle     string `json:"handle"`
	VolumeID   string `json:"volumeID"`
	TargetPath string `json:"targetPath"`
	// NodeID is the node that the volume is published to.
	NodeID string `json:"nodeID"`
	// Pod is the pod's namespace and name, for information only.
	Pod string `json:"pod,omitempty"`
	// Attributes are the pod's volumeAttributes. A retried request must have the same
	// attributes. Parameters, Bytes and LimitBytes are computed only for the first request, so a
	// later change to the node's configuration does not affect the volume.
	Attributes map[string]string `json:"attributes"`
	Parameters map[string]string `json:"parameters"`
	Bytes      int64             `json:"bytes"`
	LimitBytes int64             `json:"limitBytes"`
	State      string            `json:"state"`
}

// recordStore keeps one record file and one staging directory per volume.
type recordStore struct{ dir string }

// open creates the directory and removes the temporary files of interrupted writes.
func (rs recordStore) open() error {
	if err := atomicfile.MkdirAll(rs.dir, 0o700); err != nil {
		return fault.New(fault.Unavailable, "cannot create the directory of ephemeral volumes: %w", err)
	}
	if err := atomicfile.RemoveTempFiles(rs.dir, ""); err != nil {
		return fault.New(fault.Unavailable, "cannot clean up the directory of ephemeral volumes: %w", err)
	}
	return nil
}

func (rs recordStore) stagingPath(handle string) string {
	sum := sha256.Sum256([]byte(handle))
	return filepath.Join(rs.dir, hex.EncodeToString(sum[:16]))
}

func (rs recordStore) name(handle string) string {
	return rs.stagingPath(handle) + atomicfile.RecordSuffix
}

// read returns the record of a volume, or nil if the volume has no record. It returns an
// internal error for an invalid record. Records are written atomically, so only corruption
// can make a record invalid.
func (rs recordStore) read(handle string) (*record, error) {
	var r record
	found, err := atomicfile.ReadRecord(rs.name(handle), &r)
	switch {
	case err == nil && !found:
		return nil, nil
	case err != nil && !atomicfile.IsDamaged(err):
		return nil, fault.New(fault.Unavailable, "cannot read the record of an ephemeral volume: %w", err)
	}
	if err == nil && (r.Version != recordVersion || r.Handle != handle) {
		err = errors.New("it has an unsupported version or belongs to another volume")
	}
	if err != nil {
		return nil, fmt.Errorf("record %s cannot be used: %w: unmount and delete its volume by hand, then remove the file", rs.name(handle), err)
	}
	return &r, nil
}

// save writes the record to disk, even if the file already has the same content. The daemon
// may have crashed during an earlier write before it synced the directory, so the existing
// file might not be durable.
func (rs recordStore) save(r *record) error {
	r.Version = recordVersion
	b, err := atomicfile.EncodeRecord(r)
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(rs.name(r.Handle), b, 0o600); err != nil {
		return fault.New(fault.Unavailable, "cannot write the record of an ephemeral volume: check %s and retry: %w", rs.dir, err)
	}
	return nil
}

func (rs recordStore) remove(handle string) error {
	if err := atomicfile.Remove(rs.name(handle)); err != nil {
		return fault.New(fault.Unavailable, "cannot remove the record of an ephemeral volume: %w", err)
	}
	return nil
}

// listFiles returns the paths of all record files.
func (rs recordStore) listFiles() ([]string, error) {
	list, err := atomicfile.ListRecords(rs.dir, "")
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read the directory of ephemeral volumes: %w", err)
	}
	return list, nil
}

// Volumes returns the IDs of the ephemeral volumes that have a record in dir. Pass the
// service's Config.Dir as dir. If the directory does not exist, the second result is false.
// Volumes changes nothing and is safe to call while the service runs.
func Volumes(dir string) (ids map[string]bool, known bool, err error) {
	names, err := recordStore{dir}.listFiles()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	}
	ids = map[string]bool{}
	for _, name := range names {
		var r record
		found, err := atomicfile.ReadRecord(name, &r)
		if err != nil {
			return nil, false, fmt.Errorf("cannot read record %s of an ephemeral volume: %w", name, err)
		}
		if found { // the service may have removed the record since the listing
			ids[r.VolumeID] = true
		}
	}
	return ids, true, nil
}
