// Package localonly is the exporter of a local-only host, which has neither an NFS server nor a target for disks.
package localonly

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// ErrLocalOnly refuses a publication that needs the network.
var ErrLocalOnly = fault.New(fault.Precondition, "the storage host has localOnly, but the volume is published over the network: turn localOnly off until its pods have stopped")

// Exporter implements export.Exporter without touching the kernel.
type Exporter struct{}

// Ensure refuses to give any node access.
func (Exporter) Ensure(_ context.Context, v export.Volume) error {
	if len(v.Grants) > 0 {
		return ErrLocalOnly
	}
	return nil
}

// Contact always refuses.
func (Exporter) Contact(context.Context, export.Volume, export.Client) (map[string]string, error) {
	return nil, ErrLocalOnly
}

// Remove has nothing to remove.
func (Exporter) Remove(context.Context, string) error { return nil }

// List returns no exports.
func (Exporter) List(context.Context) ([]export.Status, error) { return nil, nil }

// ListForeign returns no exports.
func (Exporter) ListForeign(context.Context) ([]export.Foreign, error) { return nil, nil }

// Status finds no export.
func (Exporter) Status(context.Context, string) (export.Status, bool, error) {
	return export.Status{}, false, nil
}

// Ready always succeeds.
func (Exporter) Ready(context.Context) error { return nil }

// Admits returns false.
func (Exporter) Admits(export.Status, export.Grant) bool { return false }

// Name returns the UUID.
func (Exporter) Name(uuid string) string { return uuid }

// Run returns at once.
func (Exporter) Run(context.Context) {}
