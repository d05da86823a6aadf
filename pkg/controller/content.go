package controller

import (
	"context"
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const (
	// maxBlankBytes is a generous upper bound for the metadata size of an unwritten zvol. A zvol
	// that uses more space must contain data.
	maxBlankBytes = 4 << 20
	// minWrittenBytes is the smallest growth of a zvol that is interpreted as a write. Smaller
	// growth is ignored, because the metadata of an unwritten zvol varies in size.
	minWrittenBytes = 4 << 10
)

// newContent marks a zvol that has never been published.
var newContent = zfs.Setting{Name: volume.PropContent, Value: "{}"}

// isUnused reports whether d is a zvol that has never been published, or a snapshot of such
// a zvol.
func isUnused(d zfs.Dataset) bool {
	value, _ := d.Value(volume.PropContent)
	return value == newContent.Value
}

// hasUsedSource reports whether the volume was created from a source that might have had a
// filesystem. Such a volume is never formatted, so it has no content property.
func (r *record) hasUsedSource() bool {
	_, tracked := r.dataset.Own(volume.PropContent)
	return r.source != (source{}) && !tracked
}

// content records whether a zvol has been written, and by which node.
type content struct {
	// BlankBytes is the value of the ZFS property logicalreferenced before the first write. It
	// has to be stored, because it varies with the pool's sector size.
	BlankBytes int64 `json:"blankBytes,omitempty"`
	// Written stays true once data was seen, even if the data is discarded later.
	Written bool `json:"written,omitempty"`
	// Formatter is the node that is allowed to resume an interrupted mkfs. It is set if only one
	// node can have written to the zvol, and that node used the zvol as a filesystem. Otherwise
	// Formatter is empty.
	Formatter string `json:"formatter,omitempty"`
}

// formatRule decides whether a node is allowed to format the volume that is being published
// to it. It also returns the properties that the caller must store together with the
// publication.
func (s *Service) formatRule(ctx context.Context, rec *record, node string, pub publication) (volume.Format, []zfs.Setting, error) {
	if rec.params.Kind() != volume.Disk || rec.hasUsedSource() {
		return volume.FormatNever, nil, nil
	}
	c, err := s.readContent(ctx, rec, node)
	if err != nil && rec.source != (source{}) {
		return volume.FormatNever, nil, wrapZFSError(err, "check whether volume %s is blank", rec.id)
	}
	if err != nil {
		// readContent can fail because the pool is full, and that must not prevent publishing.
		// Continuing is safe, because the node checks that the disk is blank before formatting.
		s.log(rec.id).WithError(err).Warn("cannot determine whether the volume was ever written; the node will check that the disk is blank before formatting")
		return volume.FormatIfBlank, nil, ctx.Err()
	}
	if !pub.isReadOnly() {
		if pub.Type == volume.Mount && (!c.Written || c.Formatter == node) {
			c.Formatter = node
		} else {
			c.Formatter = ""
		}
	}
	changed, err := c.changedSettings(rec.dataset)
	return c.format(node), changed, err
}

// storedContent returns the content property of d. It returns false if the property is missing or
// invalid, or if it was received and can therefore be older than the data.
func storedContent(d zfs.Dataset) (c content, ok bool) {
	stored, _ := d.Own(volume.PropContent)
	ok = json.Unmarshal([]byte(stored), &c) == nil && (c.Written || !d.IsReceived(volume.PropContent))
	return c, ok
}

// changedSettings returns the property that stores c, or nil if d already has that value.
func (c content) changedSettings(d zfs.Dataset) ([]zfs.Setting, error) {
	s, err := jsonSetting(volume.PropContent, c)
	if stored, _ := d.Own(s.Name); err != nil || stored == s.Value {
		return nil, err
	}
	return []zfs.Setting{s}, nil
}

// format returns whether a node may format the zvol.
func (c content) format(node string) volume.Format {
	switch {
	case !c.Written:
		return volume.FormatIfBlank
	case c.Formatter == node:
		return volume.FormatResume
	}
	return volume.FormatNever
}

// readContent determines whether a zvol has been written to. It compares the stored content
// property with the zvol's current space usage. The usage includes all writes from earlier
// publications, because ZFS waits for pending writes when the last user closes a zvol.
func (s *Service) readContent(ctx context.Context, r *record, node string) (content, error) {
	bytes := r.dataset.Bytes("logicalreferenced")
	c, known := storedContent(r.dataset)
	// An unpublished source could still have been written directly on the storage host.
	inspect := r.source != (source{}) && isUnused(r.dataset)
	if !known {
		// Without a valid content property, it is unknown which nodes have used the zvol. Assume
		// that this node did, so that it can resume an interrupted mkfs.
		c, inspect = content{Formatter: node}, true
	}
	if inspect && bytes <= maxBlankBytes {
		empty, err := s.cfg.Host.LooksEmpty(ctx, r.dataset)
		if err != nil {
			return c, err
		}
		c.Written = !empty
	}
	if c.Written || bytes > maxBlankBytes {
		return content{Written: true, Formatter: c.Formatter}, nil
	}
	if c.BlankBytes == 0 {
		c.BlankBytes = max(bytes, 1)
	}
	c.Written = bytes-c.BlankBytes >= max(r.params.BlockBytes(), minWrittenBytes)
	return c, nil
}

// newRoot returns the owner and mode that the node must set on the root directory after
// formatting the zvol. It returns nil if the defaults apply. It also returns nil for a clone
// or copy of a used volume, whose root directory must stay unchanged.
func (r *record) newRoot() *volume.Root {
	root := r.params.Root
	if root == class.DefaultRoot || r.hasUsedSource() {
		return nil
	}
	return &volume.Root{UID: root.UID, GID: root.GID, Mode: root.Mode}
}
