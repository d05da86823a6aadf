package node

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// recordStore stores each stage record and each publish record in its own file. The file
// name contains a hash of the volume ID and a hash of the path. A directory listing is
// therefore enough to find the records for a volume or a path.
type recordStore struct {
	dir  string
	disk disk
}

const (
	stagePrefix   = "stage-"
	publishPrefix = "publish-"
)

// open creates the directory and removes the temporary files of interrupted writes.
func (rs recordStore) open() error {
	if err := os.MkdirAll(rs.dir, 0o700); err != nil {
		return fault.New(fault.Unavailable, "cannot create the state directory: %w", err)
	}
	for _, prefix := range []string{stagePrefix, publishPrefix} {
		if err := atomicfile.RemoveTempFiles(rs.dir, prefix); err != nil {
			return fault.New(fault.Unavailable, "cannot clean up the state directory: %w", err)
		}
	}
	return nil
}

// check returns an error if the directory is not writable.
func (rs recordStore) check() error {
	if err := unix.Access(rs.dir, unix.W_OK|unix.X_OK); err != nil {
		return fault.New(fault.Unavailable, "cannot write stage records to %s: %w", rs.dir, err)
	}
	return nil
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:12])
}

func (rs recordStore) name(prefix, volumeID, path string) string {
	return filepath.Join(rs.dir, prefix+digest(volumeID)+"-"+digest(path)+atomicfile.RecordSuffix)
}

// readStage returns the record of the volume at the staging path, or nil.
func (rs recordStore) readStage(volumeID, path string) (*stageRecord, error) {
	var r stageRecord
	name := rs.name(stagePrefix, volumeID, path)
	found, err := rs.read(name, &r)
	if err != nil || !found {
		return nil, err
	}
	if r.Version != recordVersion || r.VolumeID != volumeID || r.StagingPath != path {
		return nil, invalidRecordError(name, errors.New("it has an unsupported version or belongs to another volume"))
	}
	return &r, nil
}

// readPublish returns the record of the volume at the target path, or nil.
func (rs recordStore) readPublish(volumeID, path string) (*publishRecord, error) {
	var r publishRecord
	name := rs.name(publishPrefix, volumeID, path)
	found, err := rs.read(name, &r)
	if err != nil || !found {
		return nil, err
	}
	if r.Version != recordVersion || r.VolumeID != volumeID || r.TargetPath != path {
		return nil, invalidRecordError(name, errors.New("it has an unsupported version or belongs to another volume"))
	}
	return &r, nil
}

// listStages returns the stage records of a volume, or of all volumes if volumeID is empty.
func (rs recordStore) listStages(volumeID string) ([]*stageRecord, error) {
	return listRecords[stageRecord](rs, stagePrefix, volumeID, "")
}

// listStagesAt returns the stage records of any volume at one staging path.
func (rs recordStore) listStagesAt(path string) ([]*stageRecord, error) {
	return listRecords[stageRecord](rs, stagePrefix, "", path)
}

// listPublishes returns the publish records of one volume.
func (rs recordStore) listPublishes(volumeID string) ([]*publishRecord, error) {
	return listRecords[publishRecord](rs, publishPrefix, volumeID, "")
}

// listPublishesAt returns the publish records of any volume at one target path.
func (rs recordStore) listPublishesAt(path string) ([]*publishRecord, error) {
	return listRecords[publishRecord](rs, publishPrefix, "", path)
}

// listRecords reads the records whose file name starts with prefix. A non-empty volumeID or
// path restricts the result to that volume or path. Only the matching files are opened.
func listRecords[R any](rs recordStore, prefix, volumeID, path string) ([]*R, error) {
	if volumeID != "" {
		prefix += digest(volumeID) + "-"
	}
	names, err := atomicfile.ListRecords(rs.dir, prefix)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read the state directory: %w", err)
	}
	var all []*R
	suffix := "-" + digest(path) + atomicfile.RecordSuffix
	for _, name := range names {
		if path != "" && !strings.HasSuffix(name, suffix) {
			continue
		}
		r := new(R)
		found, err := rs.read(name, r)
		if err != nil {
			return nil, err
		}
		if found {
			all = append(all, r)
		}
	}
	return all, nil
}

func (rs recordStore) read(name string, r any) (found bool, err error) {
	found, err = atomicfile.ReadRecord(name, r)
	switch {
	case atomicfile.IsDamaged(err):
		return false, invalidRecordError(name, err)
	case err != nil:
		return false, fault.New(fault.Unavailable, "cannot read a volume record: %w", err)
	}
	return found, nil
}

// invalidRecordError returns the internal error for an unusable record. Records are written
// atomically, so only corruption or a downgrade of the driver can make a record unusable.
// Callers must fail rather than skip the record, or they could disconnect a volume that is
// in use.
func invalidRecordError(name string, err error) error {
	return fmt.Errorf("record %s cannot be used: %w: unmount its volume by hand, then remove the file", name, err)
}

func (rs recordStore) saveStage(r *stageRecord) error {
	r.Version, r.MarksFormatted = recordVersion, true
	return rs.save(rs.name(stagePrefix, r.VolumeID, r.StagingPath), r)
}

func (rs recordStore) savePublish(r *publishRecord) error {
	r.Version = recordVersion
	return rs.save(rs.name(publishPrefix, r.VolumeID, r.TargetPath), r)
}

// save writes the record to disk, even if the file already has the same content. The daemon
// may have crashed during an earlier write before it synced the directory, so the existing
// file might not be durable.
func (rs recordStore) save(name string, r any) error {
	b, err := atomicfile.EncodeRecord(r)
	if err != nil {
		return err
	}
	if err := rs.disk.write(name, b); err != nil {
		return fault.New(fault.Unavailable, "cannot write a volume record: check %s and retry: %w", rs.dir, err)
	}
	return nil
}

func (rs recordStore) removeStage(r *stageRecord) error {
	return rs.remove(rs.name(stagePrefix, r.VolumeID, r.StagingPath))
}

func (rs recordStore) removePublish(volumeID, path string) error {
	return rs.remove(rs.name(publishPrefix, volumeID, path))
}

func (rs recordStore) remove(name string) error {
	if err := rs.disk.erase(name); err != nil {
		return fault.New(fault.Unavailable, "cannot remove a volume record: %w", err)
	}
	return nil
}
