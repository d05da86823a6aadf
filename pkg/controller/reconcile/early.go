package reconcile

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/listing"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// earlyTargets restores the missing disk targets of a pool while the pool is still being
// listed. It verifies the targets only after all of them are written. Verifying one target
// therefore never delays a node that waits for another target.
type earlyTargets struct {
	rc    *Reconciler
	p     *pool.Pool
	state *pass
	// slots limits the number of running writers.
	slots   chan struct{}
	writers sync.WaitGroup

	mu sync.Mutex
	// ended is set by finish, and prevents new writers. A listing that has timed out can keep
	// running and call start after finish.
	ended   bool
	started map[string]bool // by dataset
	written []*record.Volume
}

func (rc *Reconciler) newEarlyTargets(p *pool.Pool, state *pass) *earlyTargets {
	return &earlyTargets{rc: rc, p: p, state: state, slots: make(chan struct{}, reconcileWorkers), started: map[string]bool{}}
}

// lister returns the function that lists the pool. Restoring targets early needs
// ZFS.ScanChildren, which delays the daemon's exit if it hangs. lister therefore uses
// ScanChildren only for the first listing after the daemon starts or the pool moves.
func (e *earlyTargets) lister(ctx context.Context) func(context.Context) (index.Listing, error) {
	return func(listCtx context.Context) (index.Listing, error) {
		if e.p.KnownVolumes() == nil {
			return e.p.ListChildren(listCtx, e.scanner(ctx))
		}
		cache := e.rc.listings[e.p]
		children, err := cache.Parsed(func() (listing.Children, error) { return e.p.ParseChildren(listCtx, cache.Children) })
		if err != nil {
			return index.Listing{}, err
		}
		return e.p.AdmitChildren(listCtx, children), nil
	}
}

// scanner returns a reader that starts to restore each target as soon as its zvol is listed.
func (e *earlyTargets) scanner(ctx context.Context) pool.ChildrenReader {
	return func(listCtx context.Context, parent string) ([]zfs.Dataset, error) {
		exporters, open := map[string]export.Exporter{}, openZvols{}
		for protocol, exporter := range e.rc.cfg.Exporters {
			early, ok := exporter.(export.EarlyRestorer)
			if !ok {
				continue
			}
			exporters[protocol] = early.WithoutReadBack()
			if len(e.state.before[protocol].ByUUID) == 0 && len(open) == 0 {
				// The host has probably rebooted. ZFS would load each closed zvol twice, once for the
				// listing and once for its target. An open zvol stays loaded.
				open = early.OpenDevices(listCtx, zvoldev.Link(parent))
			}
		}
		defer open.closeAll()
		return e.rc.cfg.ZFS.ScanChildren(listCtx, parent, func(d zfs.Dataset) {
			// Close the zvol as early as possible, because it blocks zfs destroy and zfs unload-key.
			if closeZvol := open.take(d.Name); !e.start(ctx, d, exporters, closeZvol) {
				closeZvol()
			}
		})
	}
}

// start writes the target of d in the background, and then calls done. It does nothing and
// returns false if d needs no target, already has one, or needs a KMS.
func (e *earlyTargets) start(ctx context.Context, d zfs.Dataset, exporters map[string]export.Exporter, done func()) bool {
	if d.Type() != zfs.Volume {
		return false
	}
	r, ours := e.p.ReadChild(d)
	if !ours || r.Err != nil {
		return false
	}
	needsTarget := exporters[r.Params.Protocol] != nil && len(r.NetworkNodes()) > 0
	if !needsTarget || r.IsEncrypted() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, exists := e.state.before[r.Params.Protocol].ByUUID[r.ExportID]; exists || e.ended || e.started[d.Name] {
		return false
	}
	e.started[d.Name] = true
	e.writers.Go(func() {
		defer done()
		// This wait ends, because each writer that holds a slot has a timeout.
		e.slots <- struct{}{}
		defer func() { <-e.slots }()
		if err := e.rc.reconcileVolume(ctx, r, nil, exporters, nil); err != nil {
			e.rc.recordExport(e.state, r, err)
			return
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.written = append(e.written, r)
	})
	return true
}

// others returns the records that e does not restore.
func (e *earlyTargets) others(records []*record.Volume) []*record.Volume {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(records), func(r *record.Volume) bool { return e.started[r.Dataset.Name] })
}

// finish waits for the writers. It then reads their targets back and repairs any difference.
func (e *earlyTargets) finish(ctx context.Context) {
	e.mu.Lock()
	e.ended = true
	e.mu.Unlock()
	e.writers.Wait()
	e.rc.reconcileEach(ctx, e.written, reconcileWorkers, nil, e.state)
}

// openZvols holds open devices by path.
type openZvols map[string]io.Closer

// take removes a dataset's device from the map, and returns a function that closes the device.
func (o openZvols) take(dataset string) func() {
	path := zvoldev.Link(dataset)
	device, ok := o[path]
	if !ok {
		return func() {}
	}
	delete(o, path)
	return func() { _ = device.Close() } // nothing was written
}

func (o openZvols) closeAll() {
	for _, device := range o {
		_ = device.Close() // nothing was written
	}
}
