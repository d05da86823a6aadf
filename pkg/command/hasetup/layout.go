package hasetup

import (
	"context"
	"errors"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/ha/pacemaker"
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
		return errors.New(`cannot split the disks unless both hosts are online and all resources are stopped: follow "Split the disks" in docs/upgrade.md`)
	}
	s.Joined = false
	return nil
}

// followLayout gives a replaced host the layout of its cluster, which it learns only by joining. It also
// keeps a host from undoing the split that the other host has begun.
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
