package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// maxProperty is the maximum length of a ZFS user property value: ZAP_MAXVALUELEN minus the
// terminating zero byte (zfsprops(7)).
const maxProperty = 8191

// request is the stored form of the request that created a volume.
type request struct {
	Parameters   map[string]string `json:"parameters"`
	Capabilities []string          `json:"capabilities"`
}

// record is a volume, parsed from the properties of its dataset.
type record struct {
	id      volume.ID
	dataset zfs.Dataset
	name    string
	uuid    string
	request request
	params  class.Params
	source  source
	// createdBytes is the volume's original size, and sizeBytes is its current size. A repeated
	// CreateVolume request is compared with the original size.
	createdBytes, sizeBytes int64
	publications            map[string]publication
	// trash is nil unless the dataset has a trash mark.
	trash *trashMark
	// err is set if the properties are invalid. Such a volume can only be listed, unpublished
	// and deleted.
	err error
}

// publication is one node's access to a volume.
type publication struct {
	// NodeID is the node's full id, with its addresses.
	NodeID string            `json:"node"`
	Mode   volume.AccessMode `json:"mode"`
	Type   volume.AccessType `json:"type"`
	// ReadOnly is the readonly flag of the publish request. Even if it is false, Mode can forbid
	// writes; see isReadOnly.
	ReadOnly bool `json:"readonly"`
}

// isReadOnly reports whether the flag or the access mode prevents writes.
func (p publication) isReadOnly() bool { return p.ReadOnly || p.Mode.ReaderOnly() }

// publicationName returns the name of the property that stores a node's publication.
func publicationName(node string) string { return volume.PropNode + node }

// setting returns the property that stores p for the named node.
func (p publication) setting(node string) (zfs.Setting, error) {
	return jsonSetting(publicationName(node), p)
}

// hasPublications reports whether d has a publication, even a received one.
func hasPublications(d zfs.Dataset) bool { return len(d.OwnPropertyNames(volume.PropNode)) > 0 }

// readRecord parses a volume from its dataset. It returns false if the dataset lacks the
// name property that marks this driver's volumes.
func readRecord(id volume.ID, d zfs.Dataset) (*record, bool) {
	r := &record{id: id, dataset: d, sizeBytes: class.SizeOf(d), publications: map[string]publication{}}
	var marked bool
	if r.name, marked = d.Own(volume.PropName); !marked {
		return nil, false
	}
	r.trash, r.err = readTrashMark(d), r.parse()
	return r, true
}

func (r *record) parse() error {
	published := r.dataset.LocalPrefix(volume.PropNode)
	broken := func(property string, err error) error {
		remedy := "correct it with `zfs set` or delete the volume"
		if len(published) > 0 {
			remedy = "correct it with `zfs set`"
		}
		return fault.New(fault.Precondition, "volume %s: invalid property %s on %s (%v): %s", r.id, property, r.dataset.Name, err, remedy)
	}
	// Parse the publications first, so that Delete refuses a published volume even if other
	// properties are invalid.
	var unreadable error
	for node, value := range published {
		var p publication
		if err := json.Unmarshal([]byte(value), &p); err != nil {
			unreadable = broken(volume.PropNode+node, err)
		}
		r.publications[node] = p
	}
	r.uuid, _ = r.dataset.Own(volume.PropUUID)
	if !volume.ValidUUID(r.uuid) {
		return broken(volume.PropUUID, fmt.Errorf("%q is not a uuid", r.uuid))
	}
	size, _ := r.dataset.Own(volume.PropSize)
	var err error
	if r.createdBytes, err = strconv.ParseInt(size, 10, 64); err != nil {
		return broken(volume.PropSize, err)
	}
	raw, _ := r.dataset.Own(volume.PropRequest)
	if err = json.Unmarshal([]byte(raw), &r.request); err != nil {
		return broken(volume.PropRequest, err)
	}
	if r.params, err = class.FromCanonical(r.request.Parameters); err != nil {
		return broken(volume.PropRequest, err)
	}
	if raw, made := r.dataset.Own(volume.PropSource); made {
		if err = json.Unmarshal([]byte(raw), &r.source); err != nil {
			return broken(volume.PropSource, err)
		}
	}
	return unreadable
}

// encodeName returns the stored form of a volume's name.
func encodeName(name string) string {
	encoded, _ := json.Marshal(name) // a string always has an encoding
	return string(encoded)
}

// volumeSettings returns the ZFS user properties of a new volume. The list starts with
// volume.PropName.
func volumeSettings(name, uuid string, p class.Params, caps []string, bytes int64) ([]zfs.Setting, error) {
	raw, err := json.Marshal(request{Parameters: p.Canonical(), Capabilities: caps})
	if err != nil {
		return nil, err
	}
	list := []zfs.Setting{
		{Name: volume.PropName, Value: encodeName(name)},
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

// difference compares a new CreateVolume request with the request that created the volume.
// It returns a description of the first mismatch, or "" if the requests are compatible.
func (c creation) difference(r *record) string {
	if encoded := encodeName(c.request.Name); encoded != r.name {
		return fmt.Sprintf("the name is %s, not %s", r.name, encoded)
	}
	if was, is := r.source.source(), c.request.Source; was != is {
		return fmt.Sprintf("the content source was %s and is now %s", was, is)
	}
	want := c.Params.Canonical()
	// Compare the protocol first. If the protocols differ, their default parameters also differ,
	// and the error would otherwise mention a parameter that the user never set.
	for _, key := range append([]string{"protocol"}, slices.Sorted(maps.Keys(class.Merge(want, r.request.Parameters)))...) {
		if was, is := r.request.Parameters[key], want[key]; class.NormalizeValue(key, was) != class.NormalizeValue(key, is) {
			return fmt.Sprintf("parameter %s was %q and is now %q", key, was, is)
		}
	}
	if !class.SameCaps(r.request.Capabilities, c.caps) {
		return fmt.Sprintf("the capabilities were %s and are now %s", class.JoinCaps(r.request.Capabilities), class.JoinCaps(c.caps))
	}
	if size := c.request.Size; !size.Contains(r.createdBytes) {
		return fmt.Sprintf("its size was %s, but the request requires %s with a limit of %s", volume.Size(r.createdBytes), volume.Size(size.RequiredBytes), volume.Size(size.LimitBytes))
	}
	return ""
}

// volume converts r to a Volume.
func (r *record) volume() volume.Volume {
	v := volume.Volume{ID: r.id.String(), CapacityBytes: r.sizeBytes, Context: r.params.WithFilesystemOf(r.request.Capabilities).VolumeContext(), Source: r.source.source()}
	for _, node := range r.nodes() {
		if id := r.publications[node].NodeID; id != "" { // empty if the property is damaged
			v.Nodes = append(v.Nodes, id)
		}
	}
	return v
}

// nodes returns the sorted names of the nodes that the volume is published to.
func (r *record) nodes() []string { return slices.Sorted(maps.Keys(r.publications)) }
