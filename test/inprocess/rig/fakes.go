package rig

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// NopExporter is a no-op exporter.
type NopExporter struct{}

// Ensure does nothing.
func (NopExporter) Ensure(context.Context, export.Volume) error { return nil }

// Remove does nothing.
func (NopExporter) Remove(context.Context, string) error { return nil }

// List returns no exports.
func (NopExporter) List(context.Context) ([]export.Status, error) { return nil, nil }

// Status finds no export.
func (NopExporter) Status(context.Context, string) (export.Status, bool, error) {
	return export.Status{}, false, nil
}

// Ready always succeeds.
func (NopExporter) Ready(context.Context) error { return nil }

// Contact returns an empty publish context.
func (NopExporter) Contact(context.Context, export.Volume, export.Client) (map[string]string, error) {
	return nil, nil
}

// Admits always returns false.
func (NopExporter) Admits(export.Status, export.Grant) bool { return false }

// Name returns the UUID.
func (NopExporter) Name(uuid string) string { return uuid }

// ListForeign returns no exports.
func (NopExporter) ListForeign(context.Context) ([]export.Foreign, error) { return nil, nil }

// Run returns at once.
func (NopExporter) Run(context.Context) {}

// BlockingZFS blocks one kind of ZFS call until Unblock is closed. Each blocked call first sends to Entered.
type BlockingZFS struct {
	pool.ZFS
	Verb    string
	Unblock <-chan struct{}
	Entered chan struct{}
}

func (g *BlockingZFS) wait(verb string) {
	if verb == g.Verb {
		unblock := g.Unblock // a test may replace the channel once all calls have entered
		g.Entered <- struct{}{}
		<-unblock
	}
}

// Create waits before the call if Verb is "create".
func (g *BlockingZFS) Create(ctx context.Context, s zfs.Spec) error {
	g.wait("create")
	return g.ZFS.Create(ctx, s)
}

// Clone waits before the call if Verb is "clone".
func (g *BlockingZFS) Clone(ctx context.Context, snapshot string, s zfs.Spec) error {
	g.wait("clone")
	return g.ZFS.Clone(ctx, snapshot, s)
}

// Children waits after the call if Verb is "children".
func (g *BlockingZFS) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := g.ZFS.Children(ctx, parent)
	g.wait("children") // the listing is stale by the time it is used
	return list, err
}

// ScanChildren waits like Children.
func (g *BlockingZFS) ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error) {
	list, err := g.ZFS.ScanChildren(ctx, parent, found)
	g.wait("children")
	return list, err
}

// Snapshots waits after the call if Verb is "snapshots".
func (g *BlockingZFS) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := g.ZFS.Snapshots(ctx, parent)
	g.wait("snapshots")
	return list, err
}

// Get waits before the call if Verb is "get NAME".
func (g *BlockingZFS) Get(ctx context.Context, name string) (zfs.Dataset, error) {
	g.wait("get " + name)
	return g.ZFS.Get(ctx, name)
}

// Lookup waits like Get.
func (g *BlockingZFS) Lookup(ctx context.Context, name string) (zfs.Dataset, error) {
	g.wait("get " + name)
	return g.ZFS.Lookup(ctx, name)
}

// DownExporter is an exporter whose server does not run.
type DownExporter struct{ NopExporter }

// Ready always fails.
func (DownExporter) Ready(context.Context) error {
	return fault.New(fault.Unavailable, "the server is not running: start it")
}

// BeforeCopy runs a function at the start of each copy.
type BeforeCopy struct {
	pool.ZFS
	Hook func(snapshot string, s zfs.Spec) error
}

// Copy copies the snapshot unless Hook fails.
func (z BeforeCopy) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	if err := z.Hook(snapshot, s); err != nil {
		return err
	}
	return z.ZFS.Copy(ctx, snapshot, s)
}
