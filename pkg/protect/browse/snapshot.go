package browse

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Snapshots reads the snapshots of a host's live and deleted volumes.
type Snapshots struct {
	Volumes *controller.Service
	// Open returns the root directory for a snapshot's full name in ZFS.
	Open func(ctx context.Context, snapshot string) (*os.File, error)
}

// SnapshotRequest holds the arguments of Snapshots.Read.
type SnapshotRequest struct {
	rollback.Target
	Query Query `json:"query"`
}

// Read answers a query. It ends with fault.Aborted when a deletion, a rollback or a drain needs the volume.
func (s Snapshots) Read(ctx context.Context, r SnapshotRequest, send Send) (err error) {
	pools, relock := s.Volumes.Pools(), func() {}
	from, err := s.Volumes.Past().Find(ctx, r.VolumeID, r.Snapshot)
	if err != nil {
		return err
	}
	id := from.Volume.ID
	if from.Volume.DatasetKind() != volume.Filesystem {
		return fault.New(fault.Invalid, "volume %s is a disk: make a claim from the snapshot with `tarn clone`, and copy the files in a pod", id)
	}
	if err := r.Query.CheckEncryption(from.Volume.Dataset.EncryptionRoot() != ""); err != nil {
		return err
	}
	ctx, end, err := s.Volumes.Past().BeginJob(ctx, from)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("cannot finish the read: %w", context.Cause(ctx))
		}
		end()
		relock() // calls the KMS, so it follows end, for which a deletion may be waiting
	}()
	if err != nil {
		return err
	}
	done, err := s.Volumes.Keys().Use(ctx, from.Volume)
	if err != nil {
		return err
	}
	relock = done
	root, err := s.Open(ctx, from.Snapshot.Dataset)
	if err != nil {
		return pool.WrapError(err, "open snapshot %s", from.Snapshot.Label())
	}
	defer func() { err = cmp.Or(err, root.Close()) }()
	pools.Log(id).WithField("snapshot", from.Snapshot.Label()).WithField("archive", r.Query.AsArchive).Info("reading the files of a snapshot")
	text := fmt.Sprintf("snapshot %s of volume %s from %s", from.Snapshot.Label(), id, from.Snapshot.Created.Format(time.RFC3339))
	if from.Snapshot.VolumeDeleted {
		text += " (former data " + from.Volume.UUID + ")"
	}
	if err := send(ctx, Piece{Source: text}); err != nil {
		return err
	}
	return r.Query.Answer(ctx, directory{root}, send)
}
