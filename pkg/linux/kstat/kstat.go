// Package kstat reads the I/O counters that ZFS keeps for each mounted filesystem and each zvol
// with a device. It starts no process, and never waits for a pool.
//
// ZFS counts the reads and writes of file or zvol data, including those that its cache serves. It
// does not count metadata, discards, `zfs send` or `zfs receive` (module/zfs/dataset_kstats.c).
package kstat

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

// Root has a directory for each imported zpool.
const Root = "/proc/spl/kstat/zfs"

// IO holds the totals of a dataset.
type IO struct{ Reads, Writes, ReadBytes, WrittenBytes uint64 }

// Counters is one reading of a dataset's counters.
type Counters struct {
	IO
	// Dataset is the dataset's name when the counters were created. It can be stale after a rename.
	Dataset string
	// Created and Read are nanoseconds since the boot. Each mount and each new device has new
	// counters, which start at zero.
	Created, Read uint64
}

// Pool holds the counters of a zpool, keyed by the property objsetid. ZFS reuses the IDs of destroyed
// datasets.
type Pool map[uint64]Counters

// IsUnsafeIn reports whether a version of OpenZFS frees a dataset's counters before it removes their file. A read at that
// instant writes to freed kernel memory (dataset_kstats_destroy in module/zfs/dataset_kstats.c).
func IsUnsafeIn(version string) bool {
	return strings.HasPrefix(version, "2.1.") || strings.HasPrefix(version, "2.0.") || strings.HasPrefix(version, "0.")
}

// ReadPool reads the counters of a zpool below root. The error is fs.ErrNotExist if the zpool is not
// imported. While counters are being removed, procfs can omit others from the directory.
func ReadPool(root, zpool string) (Pool, error) {
	dir := filepath.Join(root, zpool)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	all := make(Pool, len(entries))
	for _, e := range entries {
		digits, isDataset := strings.CutPrefix(e.Name(), "objset-0x")
		id, err := strconv.ParseUint(digits, 16, 64)
		if !isDataset || err != nil {
			continue
		}
		path := filepath.Join(dir, e.Name())
		raw, err := smallfile.Read(path)
		// procfs returns EIO for an open file that has been removed (proc_reg_read in fs/proc/inode.c).
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EIO) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if all[id], err = parse(string(raw)); err != nil {
			return nil, fmt.Errorf("cannot parse %s: %w", path, err)
		}
	}
	return all, nil
}

// parse reads the format of kstat_seq_show_headers and kstat_seq_show_named in
// module/os/linux/spl/spl-kstat.c. It ignores the rows that later releases add.
func parse(text string) (Counters, error) {
	var c Counters
	header, rows, _ := strings.Cut(text, "\n")
	fields := strings.Fields(header)
	if len(fields) < 7 {
		return Counters{}, fmt.Errorf("the header is %.100q", header)
	}
	values := map[string]string{"crtime": fields[5], "snaptime": fields[6]}
	for line := range strings.Lines(rows) {
		name, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		_, value, _ := strings.Cut(strings.TrimLeft(rest, " "), " ") // after the type
		values[name] = strings.TrimLeft(value, " ")
	}
	if c.Dataset = values["dataset_name"]; c.Dataset == "" {
		return Counters{}, errors.New("dataset_name is missing")
	}
	for name, field := range map[string]*uint64{
		"crtime": &c.Created, "snaptime": &c.Read, "reads": &c.Reads, "writes": &c.Writes, "nread": &c.ReadBytes, "nwritten": &c.WrittenBytes,
	} {
		var err error
		if *field, err = strconv.ParseUint(values[name], 10, 64); err != nil {
			return Counters{}, fmt.Errorf("%s is %.100q", name, values[name])
		}
	}
	return c, nil
}
