package tune

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	// requestKiB is the size up to which a disk sends a request as one command.
	requestKiB = 1024
	// kernelReadaheadKiB is VM_READAHEAD_PAGES. nfsrahead(5) sets the same value by default.
	kernelReadaheadKiB = 128
	// readaheadKiB is a compromise, because a page fault in a mapped file also reads this much
	// (do_sync_mmap_readahead in mm/filemap.c).
	readaheadKiB = 512
)

// sysfs is the directory at which sysfs is mounted.
type sysfs string

func (s sysfs) diskDir(d Device) string { return filepath.Join(string(s), "dev/block", d.number()) }

func (s sysfs) readaheadFile(d Device) string {
	return filepath.Join(string(s), "class/bdi", d.number(), "read_ahead_kb")
}

func (s sysfs) hasKernelReadahead(d Device) (bool, error) {
	kib, err := readNumber(s.readaheadFile(d))
	return kib == kernelReadaheadKiB, err
}

// raiseReadahead affects only the files that are opened afterwards (file_ra_state_init).
func (s sysfs) raiseReadahead(d Device) error {
	if is, err := s.hasKernelReadahead(d); err != nil || !is {
		return err
	}
	return writeNumber(s.readaheadFile(d), readaheadKiB)
}

// tuneDisk sets the readahead last, because newer kernels recompute it when a limit changes.
func (s sysfs) tuneDisk(d Device) error {
	if err := s.raiseRequestSize(d); err != nil {
		return err
	}
	return s.setDiskReadahead(d)
}

// setDiskReadahead replaces the value that the kernel derives from the optimal request size
// (blk_apply_bdi_limits in block/blk-settings.c). That is 128 KiB over iSCSI, and 2 MiB over NVMe.
// Small buffered reads never send a larger command (ractl_max_pages in mm/readahead.c).
func (s sysfs) setDiskReadahead(d Device) error {
	optimalBytes, err := readNumber(filepath.Join(s.diskDir(d), "queue/optimal_io_size"))
	if err != nil {
		return err
	}
	kib, err := readNumber(s.readaheadFile(d))
	if err != nil || kib != max(kernelReadaheadKiB, 2*optimalBytes/1024) {
		return err
	}
	return writeNumber(s.readaheadFile(d), readaheadKiB)
}

// raiseRequestSize undoes a limit that older kernels derive from the disk's optimal transfer length
// (sd_revalidate_disk in drivers/scsi/sd.c). OpenZFS 2.1 reports the zvol's block size as that length.
//
// A multipath map must never exceed the limit of one of its paths, because a path fails larger
// requests (blk_insert_cloned_request in block/blk-mq.c). The paths are therefore raised first.
func (s sysfs) raiseRequestSize(d Device) error {
	disk := s.diskDir(d)
	paths, err := os.ReadDir(filepath.Join(disk, "slaves"))
	if err != nil {
		return err
	}
	limit := requestKiB
	for _, path := range paths {
		kib, err := raiseQueue(filepath.Join(disk, "slaves", path.Name(), "queue"), requestKiB)
		if err != nil {
			return err
		}
		limit = min(limit, kib)
	}
	_, err = raiseQueue(filepath.Join(disk, "queue"), limit)
	return err
}

// raiseQueue raises max_sectors_kb if it equals the optimal size, and returns the resulting value.
func raiseQueue(queue string, wantKiB int) (int, error) {
	file := filepath.Join(queue, "max_sectors_kb")
	kib, err := readNumber(file)
	if err != nil || kib >= wantKiB {
		return kib, err
	}
	optimalBytes, err := readNumber(filepath.Join(queue, "optimal_io_size"))
	if err != nil || optimalBytes != kib<<10 {
		return kib, err
	}
	return wantKiB, writeNumber(file, wantKiB)
}

func readNumber(file string) (int, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, fmt.Errorf("cannot read %s: %w", file, err)
	}
	return n, nil
}

func writeNumber(file string, n int) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strconv.Itoa(n))
	return errors.Join(err, f.Close())
}
