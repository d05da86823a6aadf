package publish

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// formatting holds the parts of a publish context that control mkfs.
type formatting struct {
	rule     volume.Format
	isZeroed bool
}

// formatRule decides whether a node is allowed to format the volume that is being published
// to it. It also returns the properties that the caller must store together with the
// publication.
func (pb *Publisher) formatRule(ctx context.Context, rec *record.Volume, node string, pub record.Publication) (formatting, []zfs.Setting, error) {
	if rec.Params.Kind() != volume.Disk || rec.HasUsedSource() {
		return formatting{rule: volume.FormatNever}, nil, nil
	}
	c, err := pb.readContent(ctx, rec, node)
	if err != nil && rec.Source != (record.Source{}) {
		return formatting{rule: volume.FormatNever}, nil, pool.WrapError(err, "check whether volume %s is blank", rec.ID)
	}
	if err != nil {
		// readContent can fail because the pool is full, and that must not prevent publishing.
		// Continuing is safe, because the node checks that the disk is blank before formatting.
		pb.pools.Log(rec.ID).WithError(err).Warn("cannot determine whether the volume was ever written; the node will check that the disk is blank before formatting")
		return formatting{rule: volume.FormatIfBlank}, nil, ctx.Err()
	}
	if !pub.IsReadOnly() {
		if pub.Type == volume.Mount && (!c.Written || c.Formatter == node) {
			c.Formatter = node
		} else {
			c.Formatter = ""
		}
	}
	_, isRepeated := rec.Publications[node]
	staysZeroed := c.Zeroed && isRepeated
	mayFormat := !c.Written && c.Formatter == node
	c.Zeroed = mayFormat && (rec.IsNewDisk() || staysZeroed)
	changed, err := c.ChangedSettings(rec.Dataset)
	return formatting{c.Format(), c.Zeroed}, changed, err
}

// readContent determines whether a zvol has been written to. It compares the stored content
// property with the zvol's current space usage. The usage includes all writes from earlier
// publications, because ZFS waits for pending writes when the last user closes a zvol.
func (pb *Publisher) readContent(ctx context.Context, r *record.Volume, node string) (record.Content, error) {
	bytes := r.Dataset.Bytes("logicalreferenced")
	c, known := record.StoredContent(r.Dataset)
	// An unpublished source could still have been written directly on the storage host.
	inspect := r.Source != (record.Source{}) && record.IsUnused(r.Dataset)
	if !known {
		// Without a valid content property, it is unknown which nodes have used the zvol. Assume that this node did.
		c, inspect = record.Content{Formatter: node}, true
	}
	if inspect && bytes <= record.MaxBlankBytes {
		empty, err := pb.cfg.Host.LooksEmpty(ctx, r.Dataset)
		if err != nil {
			return c, err
		}
		c.Written = !empty
	}
	if c.Written || bytes > record.MaxBlankBytes {
		return record.Content{Written: true, Formatter: c.Formatter}, nil
	}
	if c.BlankBytes == 0 {
		c.BlankBytes = max(bytes, 1)
	}
	c.Written = record.HasGrown(r.Params, bytes, c.BlankBytes)
	return c, nil
}
