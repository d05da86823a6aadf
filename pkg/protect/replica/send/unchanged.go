package send

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// CheckUnchanged reads the pool again, and returns an error unless each volume still equals the snapshot that
// the copy has. A handover requires that, because a program on this host can write to a drained pool.
func (s Sender) CheckUnchanged(ctx context.Context, r Result) error {
	list, err := s.ZFS.Tree(ctx, s.Parent)
	if err != nil {
		return err
	}
	for _, e := range manifest.NewTree(s.Parent, list).Volumes() {
		i := e.Index(r.Newest[e.UUID()])
		if i < 0 || e.Bytes("written") > 0 || slices.ContainsFunc(e.Snapshots[i+1:], func(d zfs.Dataset) bool { return d.Bytes("written") > 0 }) {
			return fault.New(fault.Aborted, "%s has changed since its final snapshot: stop the programs of this host that write to it", e.Name)
		}
	}
	return nil
}
