package pool

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// CheckResize returns fault.Precondition if Resize would refuse to set the size of a volume now.
func (s *Set) CheckResize(r *record.Volume) error { return s.cfg.CheckResize(r) }

// Resize sets the size properties of a volume. It retries while the dataset is busy. If that would
// harm a filesystem that a local pod has mounted, it returns fault.Precondition and changes nothing.
func (s *Set) Resize(ctx context.Context, r *record.Volume, list []zfs.Setting) error {
	if slices.ContainsFunc(list, setsDiskSize) {
		if err := s.CheckResize(r); err != nil {
			return err
		}
	}
	return RetryBusy(ctx, r.ID, func() error { return s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list) })
}

// setsDiskSize reports whether a setting can make ZFS set the size of a zvol. If the pool has no room for
// refreservation=auto, libzfs sets the old volsize again (zfs_prop_set_list in libzfs_dataset.c).
// A reservation in bytes never does that.
func setsDiskSize(s zfs.Setting) bool {
	return s.Name == "volsize" || s.Name == "refreservation" && s.Value == "auto"
}

// ReserveAgain gives a thick volume its reservation back. If the pool has no room, or a local pod could
// be using the disk, it returns a warning with the command for the dataset's final name.
func (s *Set) ReserveAgain(ctx context.Context, r *record.Volume, finalName string) (warning string, err error) {
	for _, reserve := range r.MissingReservation(class.SizeSettings(r.Params, r.SizeBytes)) {
		switch err := s.Resize(ctx, r, []zfs.Setting{reserve}); {
		case errors.Is(err, zfs.ErrNoSpace):
			return fmt.Sprintf("the pool has no room for the reservation of volume %s: %s", r.ID, ReserveRemedy(reserve, finalName)), nil
		case errors.Is(err, fault.Precondition):
			return fmt.Sprintf("volume %s lacks its reservation, because a local pod could be using it: when none is, run `zfs set %s=%s %s`",
				r.ID, reserve.Name, reserve.Value, finalName), nil
		case err != nil:
			return "", WrapError(err, "reserve the space of volume %s", r.ID)
		}
	}
	return "", nil
}

// ReserveRemedy returns the steps by which an administrator sets a missing reservation.
func ReserveRemedy(reserve zfs.Setting, dataset string) string {
	remedy := fmt.Sprintf("free up space and run `zfs set %s=%s %s`", reserve.Name, reserve.Value, dataset)
	if setsDiskSize(reserve) {
		remedy += ", but not while a pod uses the volume with local access"
	}
	return remedy
}
