package nvme

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The guard protects against a fault of Linux. A request to zero more than 32 MiB succeeds, but leaves
// old data: nvme_setup_write_zeroes cuts the length to 16 bits, and the kernel's target announces no
// limit. dm-delay lacks that operation, so the kernel writes ordinary zeros. A delay of 0 only remaps.
const (
	guardPrefix = "tarn-nvme-"
	guardTarget = "delay"
)

// guardName has a hash that distinguishes instances and nodes on one machine. It ends with the publication's ID, if there is one.
func guardName(t attach.Target) string {
	sum := sha256.Sum256([]byte(t.NQN))
	name := fmt.Sprintf("%s%s-%x", guardPrefix, t.Serial, sum[:4])
	if t.Publication == 0 {
		return name
	}
	return name + "-" + t.Publication.String()
}

// targetOfGuard is the reverse of guardName. It returns false unless the guard belongs to this node.
func (n Names) targetOfGuard(name string) (attach.Target, bool) {
	uuid, rest, _ := strings.Cut(strings.TrimPrefix(name, guardPrefix), "-")
	_, digits, _ := strings.Cut(rest, "-")
	id, _ := volume.ParsePublicationID(digits) // the comparison below refuses an invalid ID
	if t := n.Target(uuid, id); volume.ValidUUID(uuid) && guardName(t) == name {
		return t, true
	}
	return attach.Target{}, false
}

// attachment is the kernel's state of a target.
type attachment struct {
	controllers
	// guard has no name if it is missing.
	guard mapper.Device
	// isGuarded is true if the guard is on the controllers' disk. A guard outlives its disk, and
	// keeps that disk's number reserved.
	isGuarded bool
}

func (at attachment) guardDevice() string { return filepath.Base(at.guard.Path()) }

func (a *Attacher) attachment(t attach.Target) (at attachment, err error) {
	if at.controllers, err = a.controllers(t.NQN); err != nil {
		return at, err
	}
	at.guard, err = a.mapper.Get(guardName(t))
	if errors.Is(err, mapper.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return at, nil
	}
	if err != nil || at.disk() == "" {
		return at, err
	}
	table, err := a.tableFor(at.disk(), false)
	if isGone(err) {
		return at, nil
	}
	at.isGuarded = err == nil && at.guard.Table.Params == table.Params
	return at, err
}

func (a *Attacher) blockDir(name string) string {
	return filepath.Join(a.host.Sys, "class/block", name)
}

func (a *Attacher) tableFor(disk string, isReadOnly bool) (mapper.Table, error) {
	device, deviceErr := attribute(a.blockDir(disk), "dev")
	sectors, err := number(a.blockDir(disk), "size")
	return mapper.Table{Sectors: sectors, Target: guardTarget, Params: device + " 0 0", IsReadOnly: isReadOnly}, errors.Join(deviceErr, err)
}

func (a *Attacher) checkSerial(t attach.Target, disk string) error {
	id, err := attribute(a.blockDir(disk), "wwid")
	if err != nil {
		return fault.New(fault.Unavailable, "the disk of %s vanished: %w", t.NQN, err)
	}
	if strings.ReplaceAll(id, "-", "") != "uuid."+t.Serial {
		return fault.New(fault.Precondition, "disk %s of %s has the ID %q, but the published volume has serial %q; refusing to use another volume's disk", disk, t.NQN, id, t.Serial)
	}
	return nil
}

// createGuard claims the disk. It retries, because sysfs lists a disk before it can be opened, and
// because udev can activate a tenant's logical volumes on a partition first.
func (a *Attacher) createGuard(ctx context.Context, t attach.Target, paths controllers) error {
	disk := paths.disk()
	return await(ctx, a.deviceTimeout, func() error {
		table, err := a.tableFor(disk, t.ReadOnly)
		if err == nil {
			_, err = a.mapper.Create(guardName(t), "", table)
		}
		if errors.Is(err, unix.EBUSY) {
			err = errors.Join(err, a.removeLogicalVolumes(ctx, attachment{controllers: paths}))
		}
		if err != nil {
			return fault.New(fault.Unavailable, "cannot claim disk %s: %w", disk, err)
		}
		return nil
	})
}

// checkGuard fails on a kernel whose dm-delay has gained the unsafe operation.
func (a *Attacher) checkGuard(at attachment) error {
	const safeBytes = 32 << 20
	limit, err := number(a.blockDir(at.guardDevice()), "queue/write_zeroes_max_bytes")
	if limit > safeBytes {
		return fault.New(fault.Precondition, "this node's kernel cannot zero the blocks of NVMe disks reliably: use iSCSI")
	}
	return err
}

// dropReadOnlyFlushes lets fsync succeed on a read-only guard, whose target fails each flush. Such a
// guard never becomes writable. A reload can undo the setting.
func (a *Attacher) dropReadOnlyFlushes(at attachment) error {
	if !at.guard.Table.IsReadOnly {
		return nil
	}
	return os.WriteFile(filepath.Join(a.blockDir(at.guardDevice()), "queue/write_cache"), []byte("write through"), 0o600)
}

func (a *Attacher) removeGuard(ctx context.Context, at attachment) error {
	if at.guard.Name == "" {
		return nil
	}
	err := await(ctx, a.busyTimeout, func() error { return a.mapper.Remove(at.guard.Name) })
	if errors.Is(err, unix.EBUSY) {
		return inUseError(at.guardDevice(), "open")
	}
	return err
}
