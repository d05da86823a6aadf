package trialclaim

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const (
	// markAnnotation is on a PersistentVolume from the user's confirmation on. Only then does a missing volume mean that it
	// was discarded. It can also be missing after a lost host, and its claim must then wait for a restore.
	markAnnotation = "tarn-csi.github.io/discarding"
	// deleteTimeout limits the wait for the finalizers of one object.
	deleteTimeout = 5 * time.Minute
)

// IsMarked reports whether an earlier command has begun to discard the volume.
func (o Objects) IsMarked() bool {
	return o.Volume != nil && o.Volume.Annotations[markAnnotation] != ""
}

// CheckRights fails unless the user may delete the objects.
func (c Cluster) CheckRights(ctx context.Context, o Objects) error {
	if o.Claim != nil {
		if err := kubectl.Delete[kubectl.Claim](ctx, c.Client, o.Claim.Meta, true); err != nil {
			return fmt.Errorf("cannot delete claim %s: %w", o.Claim.Name, err)
		}
	}
	if o.Volume != nil {
		if err := kubectl.Delete[kubectl.Volume](ctx, c.Client, o.Volume.Meta, true); err != nil {
			return fmt.Errorf("cannot delete the PersistentVolume %s: %w", o.Volume.Name, err)
		}
	}
	return nil
}

// Mark must succeed before the volume with the UUID is removed. It fails if the PersistentVolume has changed since Find.
func (c Cluster) Mark(ctx context.Context, o Objects, uuid string) error {
	if o.Volume == nil {
		return nil
	}
	_, err := kubectl.Patch[kubectl.Volume](ctx, c.Client, o.Volume.Meta, kubectl.Fields{"annotations": kubectl.Fields{markAnnotation: uuid}}, nil)
	return err
}

// Delete deletes the claim and then the PersistentVolume, and writes a line for each. The volume must be gone.
func (c Cluster) Delete(ctx context.Context, o Objects, out io.Writer) error {
	if o.Claim != nil {
		metaOf := func(claim *kubectl.Claim) kubectl.Meta { return claim.Meta }
		if err := deleteAndWait(ctx, c.Client, o.Claim.Meta, metaOf, kubectl.DeleteClaim); err != nil {
			return fmt.Errorf("cannot delete claim %s: %w", o.Claim.Name, err)
		}
		if _, err := fmt.Fprintf(out, "persistentvolumeclaim/%s deleted\n", o.Claim.Name); err != nil {
			return err
		}
	}
	if o.Volume == nil {
		return nil
	}
	metaOf := func(pv *kubectl.Volume) kubectl.Meta { return pv.Meta }
	if err := deleteAndWait(ctx, c.Client, o.Volume.Meta, metaOf, kubectl.DeleteVolume); err != nil {
		return fmt.Errorf("cannot delete the PersistentVolume %s: %w", o.Volume.Name, err)
	}
	_, err := fmt.Fprintf(out, "persistentvolume/%s deleted\n", o.Volume.Name)
	return err
}

// deleteAndWait returns once the object is gone. It never deletes a later object with the same name.
func deleteAndWait[T kubectl.Object](ctx context.Context, c kubectl.Caller, object kubectl.Meta, metaOf func(*T) kubectl.Meta,
	begin func(context.Context, kubectl.Caller, kubectl.Meta) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	var failure error
	for range (retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}).Attempts(ctx) {
		now, err := kubectl.Get[T](ctx, c, object.Namespace, object.Name)
		switch {
		case err != nil:
			return err
		case now == nil || metaOf(now).UID != object.UID:
			return nil
		case failure != nil && !kubectl.IsConflict(failure): // the provisioner can delete a PersistentVolume first, so this read decides
			return failure
		case !metaOf(now).IsDeleted():
			failure = begin(ctx, c, metaOf(now))
		}
	}
	return fmt.Errorf("it still has finalizers: %w", ctx.Err())
}
