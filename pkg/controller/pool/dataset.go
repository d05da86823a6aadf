package pool

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// BusyTimeout limits how long an operation waits for a busy dataset. A zvol is often busy
// for a moment, because udev opens the device after it is created and each time a writer
// closes it.
const BusyTimeout = 15 * time.Second

// RetryBusy calls change repeatedly until ZFS no longer reports that the dataset is busy. It gives
// up with fault.Busy after BusyTimeout.
//
// Retries are needed because the kernel refuses to resize a new zvol while it is still
// creating the zvol's device (zvol_set_volsize in zvol.c).
func RetryBusy(ctx context.Context, id volume.ID, change func() error) error {
	err := change()
	retryCtx, cancel := context.WithTimeout(ctx, BusyTimeout) // the timeout starts after the first attempt, which can be slow
	defer cancel()
	first := true
	for range zfs.BusyBackoff.Attempts(retryCtx) {
		if !first {
			err = change()
		}
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		first = false
	}
	return fault.New(fault.Busy, "volume %s is busy on the storage host: %w: retry later", id, err)
}

// CleanupTimeout is the timeout for a check or rollback that follows a failed command. These
// steps need their own timeout, because the request's context might have expired.
const CleanupTimeout = 10 * time.Second

// DatasetExists reports whether a dataset exists. It works even if ctx has expired, so
// callers can use it to find out whether a killed command took effect.
func (s *Set) DatasetExists(ctx context.Context, dataset string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), CleanupTimeout)
	defer cancel()
	_, err := s.cfg.ZFS.Get(ctx, dataset)
	return err == nil
}

// CreateContainer creates an unmounted filesystem that only holds other datasets.
func (s *Set) CreateContainer(ctx context.Context, dataset string) error {
	if err := s.cfg.ZFS.Create(ctx, record.ContainerSpec(dataset)); err != nil && !errors.Is(err, zfs.ErrExists) {
		return WrapError(err, "create %s", dataset)
	}
	return nil
}

// DropIncoming destroys the volume's partial or complete copy in IncomingDir.
func (p *Pool) DropIncoming(ctx context.Context, id volume.ID) error {
	whole := p.Incoming(id)
	err := p.cfg.ZFS.DropCopy(ctx, whole)
	if errors.Is(err, zfs.ErrNotExist) {
		// DropCopy only destroys partial copies. If a complete copy exists, give it the name of a
		// partial copy and call DropCopy again.
		if err = p.cfg.ZFS.Rename(ctx, whole, zfs.PartialName(whole)); err == nil {
			err = p.cfg.ZFS.DropCopy(ctx, whole)
		}
	}
	if err != nil && !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent) {
		return WrapError(err, "destroy the unfinished copy %s", whole)
	}
	p.Index.DropCopy(id)
	return nil
}

// notInherited holds the default values of properties that zfs-inherit(8) cannot reset.
var notInherited = map[string]string{"quota": "none", "refquota": "none", "refreservation": "none", "canmount": "on"}

// RestoreProperties resets the listed properties to the state that is recorded in r. A
// property that was inherited becomes inherited again. A value that came from `zfs receive`
// is restored as a local value.
func (s *Set) RestoreProperties(ctx context.Context, r *record.Volume, list []zfs.Setting) error {
	var before []zfs.Setting
	var errs []error
	for _, set := range list {
		if have, own := r.Dataset.Own(set.Name); own {
			before = append(before, zfs.Setting{Name: set.Name, Value: have})
			continue
		}
		if value, refused := notInherited[set.Name]; refused {
			before = append(before, zfs.Setting{Name: set.Name, Value: value})
			continue
		}
		errs = append(errs, s.cfg.ZFS.Inherit(ctx, r.Dataset.Name, set.Name))
	}
	if len(before) > 0 {
		errs = append(errs, s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, before))
	}
	return errors.Join(errs...)
}
