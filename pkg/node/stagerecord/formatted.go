package stagerecord

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// FormattedDir is a subdirectory of the state directory. It contains an empty marker file
// for each disk on which this node has found a filesystem. The node never formats a disk
// that has a marker. Unstage does not remove the marker, because the orchestrator can later
// send an outdated publish context that still allows formatting.
const FormattedDir = "formatted"

// begunSuffix names the marker of a new disk to which this node may have written. The disk's
// ordinary marker replaces it.
const begunSuffix = ".begun"

// WasFormatted reports whether FormattedDir lists the disk with this serial.
func (rs Store) WasFormatted(serial string) (bool, error) { return rs.hasMarker(serial) }

func (rs Store) hasMarker(name string) (bool, error) {
	_, err := os.Lstat(filepath.Join(rs.Dir, FormattedDir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fault.New(fault.Unavailable, "cannot read the list of formatted disks: %w", err)
	}
	return err == nil, nil
}

// MarkFormatted durably records that the disk with this serial has a filesystem.
func (rs Store) MarkFormatted(serial string) error {
	if _, err := rs.addMarker(serial); err != nil {
		return err
	}
	if isBegun, err := rs.hasMarker(serial + begunSuffix); err != nil || !isBegun {
		return err
	}
	return rs.remove(filepath.Join(rs.Dir, FormattedDir, serial+begunSuffix))
}

// MarkBegun durably records that this node may write to the new disk with this serial. It reports
// whether the disk had no marker before.
func (rs Store) MarkBegun(serial string) (isFirst bool, err error) {
	if isFormatted, err := rs.WasFormatted(serial); err != nil || isFormatted {
		return false, err
	}
	return rs.addMarker(serial + begunSuffix)
}

func (rs Store) addMarker(name string) (isAdded bool, err error) {
	if marked, err := rs.hasMarker(name); err != nil || marked {
		return false, err
	}
	dir := filepath.Join(rs.Dir, FormattedDir)
	err = atomicfile.MkdirAll(dir, 0o700)
	if err == nil {
		err = rs.write(filepath.Join(dir, name), nil)
	}
	if err != nil {
		return false, fault.New(fault.Unavailable, "cannot record the disk as formatted: check %s and retry: %w", dir, err)
	}
	return true, nil
}

// MarkOlderStages adds the missing marker files to FormattedDir for disks that an older
// version of the driver staged. Such a disk is known to have a filesystem if its stage
// record contains a device number and an empty State field.
func (rs Store) MarkOlderStages() error {
	all, err := rs.ListStages("")
	for _, r := range all {
		if !r.MarksFormatted && r.Kind() == volume.Disk && !r.IsBlock() && r.Boot != "" && volume.ValidUUID(r.Target.Serial) {
			err = errors.Join(err, rs.MarkFormatted(r.Target.Serial))
		}
	}
	return err
}

// PruneFormatted removes the oldest marker files from FormattedDir. keep is the number of
// markers to retain for disks that are not staged. The markers of staged disks are never
// removed.
func (rs Store) PruneFormatted(keep int) error {
	dir := filepath.Join(rs.Dir, FormattedDir)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) <= keep {
		return err
	}
	staged, err := rs.ListStages("")
	if err != nil {
		return err
	}
	var idle []fs.FileInfo
	for _, e := range entries {
		if slices.ContainsFunc(staged, func(r *Stage) bool { return r.Target.Serial == strings.TrimSuffix(e.Name(), begunSuffix) }) {
			continue
		}
		if info, err := e.Info(); err == nil {
			idle = append(idle, info)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	slices.SortFunc(idle, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, info := range idle[min(keep, len(idle)):] {
		if err := rs.remove(filepath.Join(dir, info.Name())); err != nil {
			return err
		}
	}
	return nil
}
