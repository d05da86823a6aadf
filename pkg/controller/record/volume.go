package record

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxProperty is the maximum length of a ZFS user property value: ZAP_MAXVALUELEN minus the
// terminating zero byte (zfsprops(7)).
const maxProperty = 8191

// Request is the stored form of the request that created a volume.
type Request struct {
	Parameters   map[string]string `json:"parameters"`
	Capabilities []string          `json:"capabilities"`
}

// Volume is a volume, parsed from the properties of its dataset.
type Volume struct {
	ID      volume.ID
	Dataset zfs.Dataset
	Name    string
	UUID    string
	// ExportID and FilesystemID are the results of ExportIDOf and FilesystemIDOf.
	ExportID, FilesystemID string
	Request                Request
	Params                 class.Params
	Source                 Source
	// CreatedBytes is the volume's original size, and SizeBytes is its current size. A repeated
	// CreateVolume request is compared with the original size.
	CreatedBytes, SizeBytes int64
	Publications            map[string]Publication
	// Trash is nil unless the dataset has a trash mark.
	Trash *TrashMark
	// Rollback is nil unless a rollback has yet to restore the size. SizeBytes includes that size.
	Rollback *RollbackMark
	// Policy, BackupSince and PolicyErr are the results of ReadPolicy. A damaged policy leaves the volume usable.
	Policy      class.Policy
	BackupSince time.Time
	PolicyErr   error
	// Err is set if the properties are invalid. Such a volume can only be listed, unpublished
	// and deleted.
	Err error
}

// Read parses a volume from its dataset. It returns false if the dataset lacks the
// name property that marks this driver's volumes.
func Read(id volume.ID, d zfs.Dataset) (*Volume, bool) {
	r := &Volume{ID: id, Dataset: d, SizeBytes: class.SizeOf(d), Publications: map[string]Publication{}}
	var marked bool
	if r.Name, marked = d.Own(volume.PropName); !marked {
		return nil, false
	}
	r.ExportID, r.FilesystemID = ExportIDOf(d), FilesystemIDOf(d)
	r.Trash, r.Err = ReadTrashMark(d), r.parse()
	r.Policy, r.BackupSince, r.PolicyErr = ReadPolicy(d)
	if r.Rollback = ReadRollbackMark(d); r.Rollback != nil {
		r.SizeBytes = max(r.SizeBytes, r.Rollback.SizeBytes)
	}
	return r, true
}

func (r *Volume) parse() error {
	published := r.Dataset.LocalPrefix(volume.PropNode)
	broken := func(property string, err error) error {
		return fault.New(fault.Precondition, "volume %s: invalid property %s on %s (%v): correct it with `zfs set`", r.ID, property, r.Dataset.Name, err)
	}
	// Parse the publications first, so that Delete refuses a published volume even if other
	// properties are invalid.
	var unreadable error
	for node, value := range published {
		var p Publication
		if err := json.Unmarshal([]byte(value), &p); err != nil {
			unreadable = broken(volume.PropNode+node, err)
		}
		r.Publications[node] = p
	}
	r.UUID, _ = r.Dataset.Own(volume.PropUUID)
	if !volume.ValidUUID(r.UUID) {
		return broken(volume.PropUUID, fmt.Errorf("%q is not a UUID", r.UUID))
	}
	size, _ := r.Dataset.Own(volume.PropSize)
	var err error
	if r.CreatedBytes, err = strconv.ParseInt(size, 10, 64); err != nil {
		return broken(volume.PropSize, err)
	}
	raw, _ := r.Dataset.Own(volume.PropRequest)
	if err = json.Unmarshal([]byte(raw), &r.Request); err != nil {
		return broken(volume.PropRequest, err)
	}
	if r.Params, err = class.FromCanonical(r.Request.Parameters); err != nil {
		return broken(volume.PropRequest, err)
	}
	if raw, made := r.Dataset.Own(volume.PropSource); made {
		if err = json.Unmarshal([]byte(raw), &r.Source); err != nil {
			return broken(volume.PropSource, err)
		}
	}
	return unreadable
}

// EncodeName returns the stored form of a volume's name.
func EncodeName(name string) string {
	encoded, _ := json.Marshal(name) // a string always has an encoding
	return string(encoded)
}

// DecodedName returns the name in the request that has created the volume.
func (r *Volume) DecodedName() (name string, err error) {
	err = json.Unmarshal([]byte(r.Name), &name)
	return name, err
}

// VolumeSettings returns the ZFS user properties of a new volume. The list starts with
// volume.PropName.
func VolumeSettings(name, uuid string, p class.Params, caps []string, bytes int64) ([]zfs.Setting, error) {
	raw, err := json.Marshal(Request{Parameters: p.Canonical(), Capabilities: caps})
	if err != nil {
		return nil, err
	}
	list := []zfs.Setting{
		{Name: volume.PropName, Value: EncodeName(name)},
		{Name: volume.PropUUID, Value: uuid},
		{Name: volume.PropProtocol, Value: p.Protocol},
		{Name: volume.PropRequest, Value: string(raw)},
		{Name: volume.PropSize, Value: strconv.FormatInt(bytes, 10)},
	}
	for _, s := range list {
		if len(s.Value) > maxProperty {
			return nil, fault.New(fault.Invalid, "the request is too long to be stored: %s needs %d bytes and the limit is %d", s.Name, len(s.Value), maxProperty)
		}
	}
	return list, nil
}

// Describe returns the volume as CSI calls report it.
func (r *Volume) Describe() volume.Volume {
	v := volume.Volume{ID: r.ID.String(), CapacityBytes: r.SizeBytes, Context: r.Params.WithFilesystemOf(r.Request.Capabilities).VolumeContext(), Source: r.Source.Requested()}
	for _, node := range r.Nodes() {
		if id := r.Publications[node].NodeID; id != "" { // empty if the property is damaged
			v.Nodes = append(v.Nodes, id)
		}
	}
	return v
}

// IndexKey returns the volume's key in the index: its UUID or, if that is invalid, its dataset
// name.
func (r *Volume) IndexKey() string {
	if volume.ValidUUID(r.UUID) {
		return r.UUID
	}
	return r.Dataset.Name
}

// ZvolLink returns the name of a disk in exports and messages. To open the disk, use zvoldev.Open.
func (r *Volume) ZvolLink() string { return zvoldev.Link(r.Dataset.Name) }

// ErrorText returns the text of r.Err, or "" for a valid volume.
func (r *Volume) ErrorText() string {
	if r.Err == nil {
		return ""
	}
	return r.Err.Error()
}

// ParseUsable parses a volume's dataset. It fails if this driver did not create the dataset, if the
// properties are invalid, or if an administrator must first load the encryption key. It accepts a
// locked volume that has a wrapped key, because the keyring can unlock that volume.
func ParseUsable(id volume.ID, d zfs.Dataset) (*Volume, error) {
	r, ok := Read(id, d)
	if !ok {
		return nil, ForeignDatasetError(id, d)
	}
	if r.Err != nil {
		return nil, r.Err
	}
	if r.NeedsAdminKey() {
		return nil, r.AdminKeyError()
	}
	return r, nil
}

// ForeignDatasetError returns fault.NotFound for a foreign dataset that has a volume's name.
func ForeignDatasetError(id volume.ID, d zfs.Dataset) error {
	return fault.New(fault.NotFound, "volume %s does not exist: dataset %s was not created by this driver", id, d.Name)
}

// DatasetKind returns the kind that the dataset's type implies. Unlike Params.Kind, it is also known
// for a damaged volume.
func (r *Volume) DatasetKind() volume.Kind {
	if r.Dataset.Type() == zfs.Filesystem {
		return volume.Filesystem
	}
	return volume.Disk
}

// Mountpoint returns the volume's own mountpoint, or else the one that it inherits from a parent
// with the mountpoint base. It returns "" if it would inherit "none" or "legacy".
func (r *Volume) Mountpoint(base string) string {
	if own, ok := r.Dataset.Own("mountpoint"); ok {
		return own
	}
	if !strings.HasPrefix(base, "/") {
		return ""
	}
	return filepath.Join(base, r.ID.Component)
}
