package node

import "github.com/tarn-csi/tarn/pkg/base/fault"

// pendingIfRecorded wraps an internal error with fault.Pending if the volume has a record
// for the path. Such a record means that something may be mounted, for example by an earlier
// call that timed out. fault.Pending tells the kubelet to clean up later. After a plain
// internal error, the kubelet would assume that nothing is mounted.
func pendingIfRecorded[R any](err error, read func(volumeID, path string) (*R, error), volumeID, path string) error {
	if err == nil || fault.Kind(err) != nil {
		return err
	}
	if found, readErr := read(volumeID, path); found == nil || readErr != nil {
		return err // cleanup is not needed without a record, and not possible with a corrupt record
	}
	return fault.Pending(err)
}
