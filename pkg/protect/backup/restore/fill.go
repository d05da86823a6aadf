package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// fill creates the volume. It returns fault.Exhausted instead of filling the pool.
func (h *Host) fill(ctx context.Context, p *pool.Pool, req provision.FillRequest, b catalog.Backup) error {
	job, err := h.jobOf(ctx, p, req, b)
	if err != nil {
		return err
	}
	var lease *room.Lease
	defer func() { lease.End() }()
	id, release := h.Scratch.Reserve(ctx, p)
	req.Dataset = p.Dataset(record.IncomingDir + "/" + record.RestorePrefix + id)
	defer release(req.Dataset)
	job.Datasets = []string{req.Dataset}
	if ctx, lease, err = h.Provisioner.Room().Begin(ctx, job); err != nil {
		return err
	}
	ctx, end := p.BeginJob(ctx, req.ID())
	defer end()
	if err := h.Provisioner.CreateFilled(ctx, req); err != nil {
		return cmp.Or(context.Cause(ctx), lease.Explain(err))
	}
	return nil
}

// plan is the dry run of fill.
func (h *Host) plan(ctx context.Context, p *pool.Pool, req provision.FillRequest, b catalog.Backup, plan *room.Plan) error {
	job, err := h.jobOf(ctx, p, req, b)
	if err != nil {
		return err
	}
	return h.Provisioner.Room().Check(ctx, job, plan)
}

// jobOf estimates the space of a restored volume. Without AllocatedBytes, which version 0.4.0 did not store,
// holes and compression can make it much smaller than DataBytes.
func (h *Host) jobOf(ctx context.Context, p *pool.Pool, req provision.FillRequest, b catalog.Backup) (room.Job, error) {
	known := b.AllocatedBytes
	if known == 0 && b.Kind() == volume.Filesystem && b.Properties["compression"] == "off" {
		known = b.DataBytes
	}
	reserved, err := h.Provisioner.ReservedBytes(ctx, p, req)
	return room.Job{
		Pool: p, Key: fmt.Sprintf("the backup of %s from %s", b.Label(), b.Time.Format(time.RFC3339)),
		Bytes: max(known, reserved), MostBytes: b.StoredBytes(),
	}, err
}

// Extract copies files of a backup into the new directory dir, and removes dir after an error other than
// restic.IncompleteError. If dir is in a pool, the files must fit there. h is nil in a command without the daemon.
func (h *Host) Extract(ctx context.Context, from target.Repository, b catalog.Backup, paths []string, dir string) (err error) {
	var lease *room.Lease
	if h != nil {
		ctx, lease, err = h.Provisioner.Room().BeginIn(ctx, dir, func() (int64, error) { return from.ExtractBytes(ctx, b.Data, paths, dir) })
	}
	if fault.Kind(err) == fault.Exhausted {
		err = fmt.Errorf("%w, or choose a directory outside the ZFS pool", err)
	}
	defer lease.End()
	if err == nil {
		err = lease.Explain(from.Extract(ctx, b.Data, paths, dir))
	}
	if err != nil && !errors.As(err, new(*restic.IncompleteError)) {
		return errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
