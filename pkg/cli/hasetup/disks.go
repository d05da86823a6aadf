package hasetup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

const (
	// edgeBytes is the size of the regions at both ends of a disk that must be zero. Partition tables,
	// filesystems, LUKS, LVM, MD RAID and ZFS all write to at least one of them.
	edgeBytes = 1 << 20
	// minDiskBytes leaves room for ZFS's smallest pool.
	minDiskBytes = 128 << 20

	// maxSectorBytes is the smallest write of the pool, which has ashift=12.
	maxSectorBytes = 4096

	// DRBD's superblock is the last whole block of a disk (struct meta_data_on_disk in
	// drivers/block/drbd/drbd_main.c).
	blockBytes, magicOffset  = 4096, 60
	magicClean, magicUnclean = 0x8374026b, 0x8374026c
)

// content is what a disk holds.
type content int

const (
	foreign content = iota
	blank
	replica
)

// examine reads both ends of a disk. It fails if the disk or one of its partitions is in use.
func examine(path string) (c content, err error) {
	f, err := os.OpenFile(path, os.O_RDONLY|os.O_EXCL, 0)
	if err != nil {
		return foreign, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return foreign, err
	}
	if size < minDiskBytes {
		return foreign, fmt.Errorf("%s is smaller than %d MiB", path, minDiskBytes>>20)
	}
	head, tail := make([]byte, edgeBytes), make([]byte, edgeBytes+size%blockBytes)
	_, headErr := f.ReadAt(head, 0)
	_, tailErr := f.ReadAt(tail, size-int64(len(tail)))
	switch magic := binary.BigEndian.Uint32(tail[edgeBytes-blockBytes+magicOffset:]); {
	case headErr != nil || tailErr != nil:
		return foreign, errors.Join(headErr, tailErr)
	case magic == magicClean || magic == magicUnclean:
		return replica, nil
	case isZero(head) && isZero(tail):
		return blank, nil
	}
	return foreign, nil
}

// diskSteps returns a step for each blank disk, which must follow the start of Pacemaker. It refuses a
// disk that holds anything but a replica of this cluster.
func (s *setup) diskSteps() ([]step, error) {
	if s.SharedDisks {
		return nil, nil
	}
	devices, err := readIfExists(s.path("/proc/drbd"))
	if err != nil {
		return nil, err
	}
	// The setup takes the first device numbers, and it stops drbd.service, which stops all resources.
	isConfigured := s.exists(s.drbdFile())
	if drbd.HasDevices(devices) && !isConfigured {
		return nil, errors.New("another DRBD resource is running, as /proc/drbd shows: use a host without DRBD")
	}
	volumes, err := drbd.Parse(devices, s.Volumes())
	if err != nil {
		return nil, err
	}
	var steps []step
	var created []int
	var seen []os.FileInfo
	for i, disk := range s.Self.Disks {
		info, err := os.Stat(s.path(disk))
		if err != nil {
			return nil, fmt.Errorf("cannot find the disk: %w: see `ls -l /dev/disk/by-id`", err)
		}
		if slices.ContainsFunc(seen, func(other os.FileInfo) bool { return os.SameFile(info, other) }) {
			return nil, fmt.Errorf("%s is another name of an earlier disk: list each disk once", disk)
		}
		seen = append(seen, info)
		if state := volumes[i].Disk; state != drbd.Down && state != drbd.Diskless {
			continue
		}
		switch found, err := examine(s.path(disk)); {
		case err != nil:
			return nil, fmt.Errorf("cannot use the disk: %w", err)
		case found == blank:
			if err := s.checkSectors(disk); err != nil {
				return nil, err
			}
			created = append(created, i)
			steps = append(steps, step{"Create DRBD's metadata on the empty disk " + disk + ".", func(ctx context.Context) error { return s.createReplica(ctx, i) }})
		case found == foreign || !isConfigured:
			return nil, fmt.Errorf("%[1]s holds data: choose an empty disk, or erase this one with `blkdiscard --force --zeroout %[1]s` if you are sure", disk)
		}
	}
	if len(created) > 0 {
		steps = append(steps, step{"Start to copy the pool to the empty disks, if it exists.", func(ctx context.Context) error { return s.attach(ctx, created) }})
	}
	return steps, nil
}

func (s *setup) checkSectors(disk string) error {
	size, err := s.sectorBytes(disk)
	if err == nil && size > maxSectorBytes {
		err = fmt.Errorf("%s has sectors of %d bytes, but DRBD and the pool write blocks of %d: format it with smaller sectors", disk, size, maxSectorBytes)
	}
	return err
}

// createReplica examines the disk again, because the user may have hesitated for a long time.
func (s *setup) createReplica(ctx context.Context, volume int) error {
	if _, err := s.checkSource(ctx); err != nil {
		return err
	}
	disk := s.Self.Disks[volume]
	if found, err := examine(s.path(disk)); err != nil || found != blank {
		return errors.Join(fmt.Errorf("%s is no longer empty", disk), err)
	}
	return s.drbdadm(ctx, "create-md", s.Layout().Volume(volume))
}

func (s *setup) attach(ctx context.Context, created []int) error {
	status, err := s.checkSource(ctx)
	if err != nil || !status.HasPool() {
		return err
	}
	err = await(ctx, func() error { // Pacemaker can be starting or stopping the disks
		volumes, err := drbd.Read(os.DirFS(s.root), s.Volumes())
		for _, i := range created {
			if err == nil && volumes[i].Disk == drbd.Diskless { // a running DRBD has detached the disk that this one replaces
				err = s.drbdadm(ctx, "attach", s.Layout().Volume(i))
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	// Pacemaker has failed to start DRBD without the metadata.
	return s.do(ctx, "crm_resource", "--cleanup", "--resource="+pacemaker.DisksResource, "--node="+s.Self.Name)
}

// checkSource returns nil if an empty disk may join the cluster. DRBD declares every disk from which it
// copies to be up to date (sanitize_state in drivers/block/drbd/drbd_state.c). An empty disk would
// therefore activate a stale copy, so the pool must be either served or new.
func (s *setup) checkSource(ctx context.Context) (pacemaker.Status, error) {
	status, err := s.awaitCluster(ctx, !s.exists(newClusterFile))
	if err == nil && status.HasPool() && status.Active() == "" {
		err = fmt.Errorf("no host serves the pool, so an empty disk could spread a stale copy from %s: see `tarn ha status`, "+
			`and "Continue with a stale copy" in docs/high-availability.md`, s.Peer.Name)
	}
	return status, err
}

// isEmptyDevice reports whether a DRBD device has no pool. Only its start is known to be zero, because
// its end lies before the end of the disk.
func isEmptyDevice(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	head := make([]byte, edgeBytes)
	_, err = f.ReadAt(head, 0)
	return isZero(head), errors.Join(err, f.Close())
}

func isZero(data []byte) bool { return len(bytes.Trim(data, "\x00")) == 0 }
