package browse

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Snapshots reads the snapshots of a host's live volumes.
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
	id, err := pools.ParseVolumeID(r.VolumeID)
	if err != nil {
		return err
	}
	p, err := pools.Usable(id.Pool)
	if err != nil {
		return err
	}
	ctx, end := p.BeginJob(ctx, id)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("cannot finish the read: %w", context.Cause(ctx))
		}
		end()
		relock() // calls the KMS, so it follows end, for which a deletion may be waiting
	}()
	from, err := s.find(ctx, id, r)
	if err != nil {
		return err
	}
	done, err := s.Volumes.Keys().Use(ctx, from.volume)
	if err != nil {
		return err
	}
	relock = done
	root, err := s.Open(ctx, from.snapshot.Dataset)
	if err != nil {
		return pool.WrapError(err, "open snapshot %s", from.snapshot.Name)
	}
	defer func() { err = cmp.Or(err, root.Close()) }()
	pools.Log(id).WithField("snapshot", from.snapshot.Name).WithField("archive", r.Query.AsArchive).Info("reading the files of a snapshot")
	text := fmt.Sprintf("snapshot %s of volume %s from %s", from.snapshot.Name, id, from.snapshot.Created.Format(time.RFC3339))
	if err := send(ctx, Piece{Source: text}); err != nil {
		return err
	}
	return r.Query.Answer(ctx, directory{root}, send)
}

// source is a volume and its snapshot, as read under the volume's lock.
type source struct {
	volume   *record.Volume
	snapshot report.SnapshotEntry
}

func (s Snapshots) find(ctx context.Context, id volume.ID, r SnapshotRequest) (source, error) {
	pools := s.Volumes.Pools()
	return op.Get(ctx, pools.Background("begin reading files", id.Pool, id.String()), func(ctx context.Context) (source, error) {
		p, v, err := pools.Load(ctx, id, pool.AllProperties)
		if err != nil {
			return source{}, err
		}
		if v.DatasetKind() != volume.Filesystem {
			return source{}, fault.New(fault.Invalid, "volume %s is a disk: make a claim from its VolumeSnapshot or with `tarn clone`, and copy the files in a pod", id)
		}
		snapshot, err := s.Volumes.Reverter().FindSnapshot(ctx, p, v, r.Snapshot)
		return source{v, snapshot}, cmp.Or(err, r.Query.CheckEncryption(v.Dataset.EncryptionRoot() != ""))
	})
}
