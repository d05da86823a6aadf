package hasetup

import (
	"context"
	"errors"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

// resources names all of the pool's resources for drbdadm.
func (s *setup) resources() string {
	if s.Joined {
		return s.Pool
	}
	return "all"
}

// chooseLayout keeps the layout of an existing cluster, unless the user asks for the change. DRBD's
// metadata is the same in both layouts.
func (s *setup) chooseLayout(ctx context.Context) error {
	old, err := readIfExists(s.path(s.drbdFile()))
	if s.Joined = drbd.IsJoined(old); err != nil || !s.Joined || !s.SplitDisks {
		return err
	}
	volumes, diskErr := drbd.Read(os.DirFS(s.root), s.Volumes())
	status, err := pacemaker.Client{Runner: s.runner}.Status(ctx)
	if err := errors.Join(diskErr, err); err != nil {
		return err
	}
	if !volumes.IsDown() || !status.Options.StopAll || !s.hasBothHosts(status) {
		return errors.New(`cannot split the disks unless both hosts are online and all resources are stopped: follow "Split the disks" in docs/high-availability.md`)
	}
	s.Joined = false
	return nil
}

// followLayout makes this host use the cluster's drbd.Layout. A replaced host starts with one DRBD resource for each
// disk, and can only read after joining Pacemaker that the cluster still has one resource for all disks. followLayout
// then rewrites DRBD's configuration. In the opposite case, the other host has begun to split the disks, and
// followLayout fails so that this host does not undo that.
func (s *setup) followLayout(status pacemaker.Status) error {
	switch {
	case s.SharedDisks || !status.HasPool() || s.SplitDisks && status.Options.StopAll || s.Joined == status.HasJoinedDisks():
		return nil
	case s.Joined:
		return errors.New("the disks are split only on the other host: run `tarn ha setup --split-disks` here")
	}
	s.Joined = true
	text, err := s.render("drbd.res")
	if err != nil {
		return err
	}
	return errors.Join(s.write(s.drbdFile(), header+text, 0o600), atomicfile.Remove(s.path(drbd.SplitFile)))
}
