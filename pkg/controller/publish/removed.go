package publish

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Exclude denies all access to the nodes for which isRemoved is true at the time. Call it before any other method.
func (pb *Publisher) Exclude(isRemoved func(node string) bool) { pb.isRemoved = isRemoved }

// UnpublishRemoved ends the publications of the excluded nodes. It runs no command if they have none.
func (pb *Publisher) UnpublishRemoved(ctx context.Context) error {
	var errs []error
	for id, nodes := range pb.pools.Publications().To(pb.isRemoved) {
		for _, node := range nodes {
			err := pb.Unpublish(ctx, id.String(), node.String())
			if errs = append(errs, err); err == nil {
				pb.pools.Log(id).WithField("node", node.Name).Info("unpublished volume from a removed node")
			}
		}
	}
	return errors.Join(errs...)
}

// CheckPublicationsKnown returns an error if a movable pool could have exports that UnpublishRemoved cannot find.
func (pb *Publisher) CheckPublicationsKnown() error {
	for _, p := range pb.pools.All() {
		if st := p.Locate(); !st.IsAbsent() && (p.Err() != nil || len(st.Restored) == 0) {
			return fault.New(fault.Unavailable, "the publications of pool %q are unknown: run `tarn check`", p.Name)
		}
	}
	return nil
}
