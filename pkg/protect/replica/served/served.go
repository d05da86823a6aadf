// Package served connects replication to the controller and the directory of this host.
package served

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// nodeTimeout limits each wait for running calls or for the nodes.
	nodeTimeout = time.Minute
	// restoreTimeout limits the wait for the exports of a pool that has become active.
	restoreTimeout = 10 * time.Minute
	pollInterval   = 100 * time.Millisecond
)

// Directory is the directory of this host.
type Directory interface {
	move.Followers
	// Subscribers returns the nodes that follow a pool.
	Subscribers(pool string) []string
	// Objections announces that a pool is about to leave, and returns the rejections of the nodes.
	Objections(ctx context.Context, pool string, nodes []string) []string
}

// ZFS is the part of zfs.Client that a Pool needs.
type ZFS interface {
	PoolState(ctx context.Context, dataset string) (string, error)
	Set(ctx context.Context, name string, s zfs.Setting) error
}

// Pool implements replica.Served, which documents the methods.
type Pool struct {
	Pool       *pool.Pool
	Controller *controller.Service
	Directory  Directory
	ZFS        ZFS
	// Settings returns the result of Identity.
	Settings func() map[string]string
	// FilesystemID is nfsd.FilesystemID, except in tests.
	FilesystemID func(dir string) (string, error)
}

// ImportID runs no command.
func (s Pool) ImportID(ctx context.Context) (string, error) {
	st := s.Pool.Locate()
	if st.Refusal != nil {
		return "", st.Refusal
	}
	id := st.ImportID
	if state, err := s.ZFS.PoolState(ctx, s.Pool.Parent); err == nil && state == zfs.Suspended {
		return id, fault.New(fault.Unavailable, "pool %q is suspended: repair its devices and run `zpool clear`", s.Pool.Name)
	}
	return id, s.Pool.Acquire()
}

// Identity calls Settings.
func (s Pool) Identity() map[string]string { return s.Settings() }

// WithMarkLock has nothing to wait for once the parent has a mark.
func (s Pool) WithMarkLock(ctx context.Context, write func(context.Context) error) error {
	return s.Pool.WithMarkLock(ctx, write)
}

// SetRole takes effect with the next reconcile.
func (s Pool) SetRole(role record.Role) { s.Pool.SetRole(role) }

// StoreFilesystemID stores the ID that the NFS server has derived from the filesystem.
func (s Pool) StoreFilesystemID(ctx context.Context, component string) error {
	id, pools := volume.ID{Pool: s.Pool.Name, Component: component}, s.Controller.Pools()
	return pools.Change(op.Spec{What: "store filesystem ID", Background: true}, id).Do(ctx, func(ctx context.Context) error {
		_, r, err := pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil || r.FilesystemID != "" {
			return err
		}
		dir, err := s.Pool.EnsureMounted(ctx, r)
		if err != nil {
			return err
		}
		fsid, err := s.FilesystemID(dir)
		if fsid == "" {
			return cmp.Or(err, fmt.Errorf("%s is not mounted", dir))
		}
		return s.ZFS.Set(ctx, r.Dataset.Name, record.FilesystemIDSetting(fsid, r.UUID))
	})
}

// PinSnapshots stores nothing, so a restart releases the snapshots.
func (s Pool) PinSnapshots(names []string) { s.Pool.PinSnapshots(names) }

// TakeSnapshots runs one command.
func (s Pool) TakeSnapshots(ctx context.Context, z room.Snapshotter, why room.Purpose, datasets []zfs.Dataset, name string) (map[string]error, error) {
	permit, err := s.Controller.Room().AdmitSnapshots(ctx, room.SnapshotRequest{Purpose: why, Pool: s.Pool, Datasets: datasets})
	if err != nil {
		return nil, err
	}
	names := make([]string, len(datasets))
	for i, d := range datasets {
		names[i] = d.Name + "@" + name
	}
	return permit.TakeEach(ctx, z, names)
}

// WithRoom does not limit a standby that has its ZFS pool to itself.
func (s Pool) WithRoom(ctx context.Context, bytes int64, write func(context.Context) error) error {
	ctx, lease, err := s.Controller.Room().BeginBelow(ctx, s.Pool.Parent, bytes)
	if err != nil {
		return err
	}
	defer lease.End()
	return lease.Explain(write(ctx))
}

// Pressure is zero while the pool is not served.
func (s Pool) Pressure(ctx context.Context) (room.Pressure, error) {
	return s.Controller.Room().Pressure(ctx, s.Pool)
}

// WhileDrained drains only this pool.
func (s Pool) WhileDrained(ctx context.Context, progress func(string), fn func(context.Context) error) error {
	return s.Controller.Mover().WhileDrained(ctx, move.DrainRequest{Pool: s.Pool.Name, Timeout: nodeTimeout}, s.Directory, progress, fn)
}

// Withdraw also removes the export files.
func (s Pool) Withdraw(ctx context.Context) error { return s.Controller.Mover().Withdraw(ctx, s.Pool) }

// CheckReady checks the servers, and the passwords of the published volumes.
func (s Pool) CheckReady(ctx context.Context, volumes []*record.Volume) (err error) {
	publisher := s.Controller.Publisher()
	for _, e := range slices.Concat(publisher.Exporters(volume.Disk), publisher.Exporters(volume.Filesystem)) {
		err = errors.Join(err, e.Ready(ctx))
	}
	if err != nil || !publisher.UsesCredentials() {
		return err
	}
	if s.Pool.CHAP == volume.CHAPDerived && publisher.MasterKey() == nil {
		return fault.New(fault.Unavailable, "the standby's host has no master key: see `tarn check` there")
	}
	for _, r := range volumes {
		if err := publisher.CheckContact(ctx, s.Pool, r); err != nil {
			return err
		}
		if s.Pool.CHAP != volume.CHAPSecrets || !r.Params.HasCredentials() {
			continue
		}
		for _, node := range r.NetworkNodes() {
			if stored, err := publisher.AddCredentials(s.Pool, r, &export.Grant{Node: node}); !stored {
				return cmp.Or(err, fault.New(fault.Precondition, "the standby's host lacks the password of volume %s: copy the folder chap of the state directory there", r.ID))
			}
		}
	}
	return nil
}

// AwaitServed waits for all protocols.
func (s Pool) AwaitServed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	isPending := func() bool { return len(s.Pool.ImportState().Restored) < len(s.Controller.Publisher().Protocols()) }
	if op.Every(ctx, pollInterval, isPending); isPending() {
		return fault.New(fault.Unavailable, "pool %s is active, but not served yet: see the daemon's log and `tarn directory`", s.Pool.Name)
	}
	return nil
}

// Subscribers returns the names of the nodes.
func (s Pool) Subscribers() []string { return s.Directory.Subscribers(s.Pool.Name) }

// Objections does not pause any I/O.
func (s Pool) Objections(ctx context.Context, nodes []string) []string {
	if err := s.Controller.Publisher().Local().CheckMovable(ctx, s.Pool, nil); err != nil {
		return []string{err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	return s.Directory.Objections(ctx, s.Pool.Name, nodes)
}

// Announce waits only for the nodes that are subscribed.
func (s Pool) Announce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	return s.Directory.Await(ctx, s.Pool.Name, nil)
}
