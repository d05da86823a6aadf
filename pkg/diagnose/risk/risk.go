// Package risk finds the settings of a host that can lose the data of its volumes, although everything works. Unlike package
// check, it names the volumes that each setting endangers now, and normally starts no process. It changes nothing.
package risk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/status"
)

// ZFS is the part of zfs.Client that a Finder uses.
type ZFS interface {
	Inherited(ctx context.Context, filesystem string) (zfs.Inherited, error)
	Lookup(ctx context.Context, name string) (zfs.Dataset, error)
	HasMultihost(ctx context.Context, dataset string) (bool, error)
}

// Finder examines the pools of a host.
type Finder struct {
	ZFS          ZFS
	Mounts       func() ([]mount.Info, error)
	Repositories *Repositories
	// IsShared reports whether another host can import the ZFS pool of a pool.
	IsShared func(record.Layout) (bool, error)
}

// Find returns each risk of a working pool, also those that endanger no volume. Their subjects are the lines of `tarn check`.
func (f Finder) Find(ctx context.Context, p report.Pool) (list []status.Risk, _ error) {
	for _, find := range []func(context.Context, report.Pool) ([]status.Risk, error){f.repositoriesInPool, f.disabledSync, f.unguardedImport} {
		found, err := find(ctx, p)
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	return list, nil
}

func (f Finder) repositoriesInPool(_ context.Context, p report.Pool) (list []status.Risk, _ error) {
	zpool := zfs.PoolOf(p.Parent)
	for _, repository := range f.Repositories.all() {
		r := status.Risk{
			Subject: "backup target " + repository.target, Pool: p.Name, Summary: "its own backups",
			Cause:  fmt.Sprintf("the repository of %s is in the ZFS pool %s, so the loss of that pool takes the data and the backups", repository.target, zpool),
			Advice: "use other disks or another machine for the backups of that pool",
		}
		if users := volumesOf(p, func(v report.Volume) bool { return v.Backup.Target == repository.target }); len(users) > 0 {
			isInside, err := f.holdsRepository(zpool, repository.dir)
			if err != nil {
				return nil, err
			}
			if isInside {
				r.Volumes = users
			}
		}
		list = append(list, r)
	}
	return list, nil
}

// holdsRepository accesses no other filesystem, because that could hang. The empty mount point of an unplugged disk is not a repository.
func (f Finder) holdsRepository(zpool, dir string) (bool, error) {
	table, err := f.Mounts()
	if err != nil || zfs.PoolAt(table, dir) != zpool {
		return false, err
	}
	_, err = os.Lstat(filepath.Join(dir, "config"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// disabledSync omits each volume for which somebody has chosen the value, and each without a writer or without lasting data.
func (f Finder) disabledSync(ctx context.Context, p report.Pool) ([]status.Risk, error) {
	r := status.Risk{
		Subject: "sync of " + p.Parent, Pool: p.Name, Summary: "sync disabled",
		Cause:  p.Parent + " passes on sync=disabled, so a crash of this host loses the synced writes",
		Advice: fmt.Sprintf("run `zfs set sync=standard %s`, and set sync=disabled only on the volumes that can lose writes", p.Parent),
	}
	parent, err := f.ZFS.Inherited(ctx, p.Parent) // Lookup would start a process for a parent with its own mount point
	if err != nil || parent.Sync != "disabled" {
		return []status.Risk{r}, err
	}
	for _, v := range p.Volumes {
		if !v.Published() || v.Ephemeral {
			continue
		}
		d, err := f.ZFS.Lookup(ctx, v.Dataset)
		if errors.Is(err, zfs.ErrNotExist) { // it has been deleted since the reconcile
			continue
		}
		if err != nil {
			return nil, err
		}
		_, isChosen := d.Own("sync")
		if stored, isVolume := layoutOf(p).ReadChild(d); isVolume && !isChosen && hasWriter(stored) {
			r.Volumes = append(r.Volumes, v.ID)
		}
	}
	return []status.Risk{r}, nil
}

func hasWriter(v *record.Volume) bool {
	for _, publication := range v.Publications {
		if !publication.IsReadOnly() {
			return true
		}
	}
	return false
}

func (f Finder) unguardedImport(ctx context.Context, p report.Pool) ([]status.Risk, error) {
	r, exists, err := f.DoubleImport(ctx, layoutOf(p))
	if exists {
		r.Volumes = volumesOf(p, func(report.Volume) bool { return true })
	}
	return []status.Risk{r}, err
}

// DoubleImport describes the risk that two hosts import a pool at once, and reports whether the pool has it.
func (f Finder) DoubleImport(ctx context.Context, p record.Layout) (_ status.Risk, exists bool, _ error) {
	zpool := zfs.PoolOf(p.Parent)
	r := status.Risk{
		Subject: "multihost of " + zpool, Pool: p.Name, Summary: "multihost off",
		Cause:  fmt.Sprintf("multihost is off, so two hosts can import %s at once, which destroys the data", zpool),
		Advice: fmt.Sprintf("run `zgenhostid` on each host without /etc/hostid, and then `zpool set multihost=on %s`", zpool),
	}
	isShared, err := f.IsShared(p)
	if err != nil || !isShared {
		return r, false, err
	}
	isGuarded, err := f.ZFS.HasMultihost(ctx, p.Parent)
	return r, !isGuarded, err
}

func layoutOf(p report.Pool) record.Layout { return record.Layout{Name: p.Name, Parent: p.Parent} }

func volumesOf(p report.Pool, matches func(report.Volume) bool) (ids []string) {
	for _, v := range p.Volumes {
		if matches(v) {
			ids = append(ids, v.ID)
		}
	}
	return ids
}
