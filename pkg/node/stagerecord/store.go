package stagerecord

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Store keeps each stage record and each publish record in its own file. The file
// name contains a hash of the volume ID and a hash of the path. A directory listing is
// therefore enough to find the records for a volume or a path.
type Store struct {
	// Dir is the node's state directory.
	Dir string
	// Files is nil unless a test replaces it to inject failures.
	Files Files
}

// Files creates and removes the files of a Store.
type Files interface {
	// Write replaces a file atomically and durably.
	Write(name string, data []byte) error
	// Erase removes a file that Write created. A missing file is not an error.
	Erase(name string) error
}

func (rs Store) write(name string, data []byte) error {
	if rs.Files != nil {
		return rs.Files.Write(name, data)
	}
	return atomicfile.Replace(name, data, 0o600)
}

func (rs Store) erase(name string) error {
	if rs.Files != nil {
		return rs.Files.Erase(name)
	}
	return atomicfile.Remove(name)
}

const (
	stagePrefix   = "stage-"
	publishPrefix = "publish-"
)

// Open creates the directory and removes the temporary files of interrupted writes.
func (rs Store) Open() error {
	if err := atomicfile.MkdirAll(rs.Dir, 0o700); err != nil {
		return fault.New(fault.Unavailable, "cannot create the state directory: %w", err)
	}
	for _, prefix := range []string{stagePrefix, publishPrefix} {
		if err := atomicfile.RemoveTempFiles(rs.Dir, prefix); err != nil {
			return fault.New(fault.Unavailable, "cannot clean up the state directory: %w", err)
		}
	}
	return nil
}

// Check returns an error if the directory is not writable.
func (rs Store) Check() error {
	if err := unix.Access(rs.Dir, unix.W_OK|unix.X_OK); err != nil {
		return fault.New(fault.Unavailable, "cannot write stage records to %s: %w", rs.Dir, err)
	}
	return nil
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:12])
}

func (rs Store) name(prefix, volumeID, path string) string {
	return filepath.Join(rs.Dir, prefix+digest(volumeID)+"-"+digest(path)+atomicfile.RecordSuffix)
}

// StageFile returns the path of the file for a stage record.
func (rs Store) StageFile(volumeID, path string) string { return rs.name(stagePrefix, volumeID, path) }

// PublishFile returns the path of the file for a publish record.
func (rs Store) PublishFile(volumeID, path string) string {
	return rs.name(publishPrefix, volumeID, path)
}

// ReadStage returns the record of the volume at the staging path, or nil.
func (rs Store) ReadStage(volumeID, path string) (*Stage, error) {
	var r Stage
	name := rs.StageFile(volumeID, path)
	found, err := rs.read(name, &r)
	if err != nil || !found {
		return nil, err
	}
	if r.Version != recordVersion || r.VolumeID != volumeID || r.StagingPath != path {
		return nil, invalidRecordError(name, errors.New("it has an unsupported version or belongs to another volume"))
	}
	return &r, nil
}

// ReadPublish returns the record of the volume at the target path, or nil.
func (rs Store) ReadPublish(volumeID, path string) (*Publish, error) {
	var r Publish
	name := rs.PublishFile(volumeID, path)
	found, err := rs.read(name, &r)
	if err != nil || !found {
		return nil, err
	}
	if r.Version != recordVersion || r.VolumeID != volumeID || r.TargetPath != path {
		return nil, invalidRecordError(name, errors.New("it has an unsupported version or belongs to another volume"))
	}
	return &r, nil
}

// ListStages returns the stage records of a volume, or of all volumes if volumeID is empty.
func (rs Store) ListStages(volumeID string) ([]*Stage, error) {
	return listRecords[Stage](rs, stagePrefix, volumeID, "")
}

// ListStagesAt returns the stage records of any volume at one staging path.
func (rs Store) ListStagesAt(path string) ([]*Stage, error) {
	return listRecords[Stage](rs, stagePrefix, "", path)
}

// ListPublishes returns the publish records of one volume.
func (rs Store) ListPublishes(volumeID string) ([]*Publish, error) {
	return listRecords[Publish](rs, publishPrefix, volumeID, "")
}

// ListPublishesAt returns the publish records of any volume at one target path.
func (rs Store) ListPublishesAt(path string) ([]*Publish, error) {
	return listRecords[Publish](rs, publishPrefix, "", path)
}

// listRecords reads the records whose file name starts with prefix. A non-empty volumeID or
// path restricts the result to that volume or path. Only the matching files are opened.
func listRecords[R any](rs Store, prefix, volumeID, path string) ([]*R, error) {
	if volumeID != "" {
		prefix += digest(volumeID) + "-"
	}
	names, err := atomicfile.ListRecords(rs.Dir, prefix)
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

func (rs Store) read(name string, r any) (found bool, err error) {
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
// atomically, so only corruption can make a record unusable.
// Callers must fail rather than skip the record, or they could disconnect a volume that is
// in use.
func invalidRecordError(name string, err error) error {
	return fmt.Errorf("record %s cannot be used: %w: unmount its volume by hand, then remove the file", name, err)
}

// SaveStage writes r durably, and sets its Version and MarksFormatted.
func (rs Store) SaveStage(r *Stage) error {
	r.Version, r.MarksFormatted = recordVersion, true
	return rs.save(rs.StageFile(r.VolumeID, r.StagingPath), r)
}

// SavePublish writes r durably, and sets its Version.
func (rs Store) SavePublish(r *Publish) error {
	r.Version = recordVersion
	return rs.save(rs.PublishFile(r.VolumeID, r.TargetPath), r)
}

// save writes the record to disk, even if the file already has the same content. The daemon
// may have crashed during an earlier write before it synced the directory, so the existing
// file might not be durable.
func (rs Store) save(name string, r any) error {
	b, err := atomicfile.EncodeRecord(r)
	if err != nil {
		return err
	}
	if err := rs.write(name, b); err != nil {
		return fault.New(fault.Unavailable, "cannot write a volume record: check %s and retry: %w", rs.Dir, err)
	}
	return nil
}

// RemoveStage removes the record durably. A missing record is not an error.
func (rs Store) RemoveStage(r *Stage) error {
	return rs.remove(rs.StageFile(r.VolumeID, r.StagingPath))
}

// RemovePublish removes the record durably. A missing record is not an error.
func (rs Store) RemovePublish(volumeID, path string) error {
	return rs.remove(rs.PublishFile(volumeID, path))
}

func (rs Store) remove(name string) error {
	if err := rs.erase(name); err != nil {
		return fault.New(fault.Unavailable, "cannot remove a volume record: %w", err)
	}
	return nil
}
