package record

import (
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// MaxBlankBytes is a generous upper bound for the metadata size of an unwritten zvol. A zvol
	// that uses more space must contain data.
	MaxBlankBytes = 4 << 20
	// MinWrittenBytes is the smallest growth of a zvol that is interpreted as a write. Smaller
	// growth is ignored, because the metadata of an unwritten zvol varies in size.
	MinWrittenBytes = 4 << 10
	// maxNewBytes exceeds the metadata of a new zvol, which is about 28 KiB with sectors of 4 KiB.
	maxNewBytes = 128 << 10
)

// NewContent marks a zvol that has never been published.
var NewContent = zfs.Setting{Name: volume.PropContent, Value: "{}"}

// IsUnused reports whether d is a zvol that has never been published, or a snapshot of such
// a zvol.
func IsUnused(d zfs.Dataset) bool {
	value, _ := d.Value(volume.PropContent)
	return value == NewContent.Value
}

// IsNewDisk reports whether the volume is a zvol that was created empty in this pool, and never published.
// Copies, restores, received volumes and adopted volumes are never new.
func (r *Volume) IsNewDisk() bool {
	_, isKnown := StoredContent(r.Dataset)
	if wasNeverPublished := isKnown && IsUnused(r.Dataset) && len(r.Publications) == 0; !wasNeverPublished {
		return false
	}
	if wasCreatedEmpty := r.Source == (Source{}) && ReadRestored(r.Dataset).Backup == ""; !wasCreatedEmpty {
		return false
	}
	return r.Dataset.Bytes("logicalreferenced") <= maxNewBytes
}

// HasUsedSource reports whether the volume was created from a source that might have had a
// filesystem. Such a volume is never formatted, so it has no content property.
func (r *Volume) HasUsedSource() bool {
	_, tracked := r.Dataset.Own(volume.PropContent)
	return r.Source != (Source{}) && !tracked
}

// Content records whether a zvol has been written, and by which node.
type Content struct {
	// BlankBytes is the value of the ZFS property logicalreferenced before the first write. It
	// has to be stored, because it varies with the pool's sector size.
	BlankBytes int64 `json:"blankBytes,omitempty"`
	// Written stays true once data was seen, even if the data is discarded later.
	Written bool `json:"written,omitempty"`
	// Formatter is set if only one node can have written to the zvol, and that node used it as a filesystem.
	Formatter string `json:"formatter,omitempty"`
	// Zeroed is true if the latest publication is the first one of a new disk, and lets Formatter create a
	// filesystem. It is stored so that a repeated request returns the same publish context.
	Zeroed bool `json:"zeroed,omitempty"`
}

// StoredContent returns the content property of d. It returns false if the property is missing or
// invalid, or if it was received and can therefore be older than the data.
func StoredContent(d zfs.Dataset) (c Content, ok bool) {
	c, ok = readJSON[Content](d, volume.PropContent)
	return c, ok && (c.Written || !d.IsReceived(volume.PropContent))
}

// IsBlank reports whether the volume is a disk that is known to be unwritten. bytes is its current logicalreferenced.
func (r *Volume) IsBlank(bytes int64) bool {
	if r.IsNewDisk() {
		return bytes <= maxNewBytes
	}
	c, isKnown := StoredContent(r.Dataset)
	return isKnown && !c.Written && c.BlankBytes > 0 && !HasGrown(r.Params, bytes, c.BlankBytes)
}

// HasGrown reports whether a zvol with the given logicalreferenced has been written to. blankBytes is
// its value before the first write.
func HasGrown(p class.Params, bytes, blankBytes int64) bool {
	return bytes-blankBytes >= max(p.BlockBytes(), MinWrittenBytes)
}

// ChangedSettings returns the property that stores c, or nil if d already has that value.
func (c Content) ChangedSettings(d zfs.Dataset) ([]zfs.Setting, error) {
	s, err := jsonSetting(volume.PropContent, c)
	if stored, _ := d.Own(s.Name); err != nil || stored == s.Value {
		return nil, err
	}
	return []zfs.Setting{s}, nil
}

// Format returns the rule under which a node may format the zvol.
func (c Content) Format() volume.Format {
	if c.Written {
		return volume.FormatNever
	}
	return volume.FormatIfBlank
}

// NewRoot returns the owner and mode that the node must set on the root directory after
// formatting the zvol. It returns nil if the defaults apply. It also returns nil for a clone
// or copy of a used volume, whose root directory must stay unchanged.
func (r *Volume) NewRoot() *volume.Root {
	root := r.Params.Root
	if root == class.DefaultRoot || r.HasUsedSource() {
		return nil
	}
	return &volume.Root{UID: root.UID, GID: root.GID, Mode: root.Mode}
}
