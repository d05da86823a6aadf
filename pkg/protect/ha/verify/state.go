package verify

import (
	"fmt"
	"io/fs"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

// States of a connection (drivers/block/drbd/drbd_strings.c).
const (
	connected     = "Connected"
	verifying     = "VerifyS"
	standAlone    = "StandAlone"
	disconnecting = "Disconnecting"
)

func (v Verifier) hasPool() bool {
	_, err := fs.Stat(v.Root, "proc/spl/kstat/zfs/"+v.Pool+"/state")
	return err == nil
}

// active returns the state of DRBD, or an error unless this host serves the pool.
func (v Verifier) active() (state drbd.Resource, err error) {
	if v.Volumes > 0 {
		if state, err = drbd.Read(v.Root, v.Volumes); err != nil {
			return nil, err
		}
	}
	isActive := v.hasPool()
	for _, volume := range state {
		isActive = isActive && volume.Role == "Primary"
	}
	if !isActive {
		return nil, fmt.Errorf("pool %s is not active on this host: run `tarn ha verify` on %s, or see `tarn ha status`", v.Pool, v.Peer)
	}
	return state, nil
}

// redundant is like active, but also requires two current copies.
func (v Verifier) redundant() (drbd.Resource, error) {
	state, err := v.active()
	if err == nil && !state.IsRedundant() {
		err = fmt.Errorf("the copies are not both connected and current (%s here, %s on %s): run `tarn ha status --wait`, and retry",
			state.Disk(), state.PeerDisk(), v.Peer)
	}
	return state, err
}

// checkIdle is like redundant, but also fails while DRBD compares the copies.
func (v Verifier) checkIdle() error {
	state, err := v.redundant()
	if err != nil {
		return err
	}
	for minor, volume := range state {
		if volume.Connection != connected {
			return fmt.Errorf("drbd%d is in the state %s: retry when /proc/drbd shows %s", minor, volume.Connection, connected)
		}
	}
	return nil
}
