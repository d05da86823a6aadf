package rig

import (
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Mounted returns the capability to mount a volume.
func Mounted(m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: m}
}

// AsBlock returns the capability to use a volume as a block device.
func AsBlock(m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Block, Mode: m}
}

// Sizes in bytes.
const (
	MiB = 1 << 20
	GiB = 1 << 30
)

// Request returns a request for a volume of 1 GiB.
func Request(name, protocol string) provision.CreateRequest {
	return provision.CreateRequest{
		Name: name, Size: volume.Range{RequiredBytes: GiB},
		Capabilities: []volume.Capability{Mounted(volume.SingleNodeWriter)},
		Parameters:   map[string]string{"protocol": protocol},
	}
}

// With returns a copy of r with one parameter set.
func With(r provision.CreateRequest, key, value string) provision.CreateRequest {
	m := map[string]string{key: value}
	for k, v := range r.Parameters {
		if k != key {
			m[k] = v
		}
	}
	r.Parameters = m
	return r
}

// To returns a request to publish v to a node as its only writer.
func To(v volume.Volume, node string) publish.Request {
	return publish.Request{VolumeID: v.ID, NodeID: node, Capability: Mounted(volume.SingleNodeWriter)}
}

// From returns a request to create a volume from a source, with the source's size.
func From(r provision.CreateRequest, s volume.Source) provision.CreateRequest {
	r.Source, r.Size = s, volume.Range{}
	return r
}

// OfSnapshot returns a snapshot as the source of a volume.
func OfSnapshot(id string) volume.Source { return volume.Source{SnapshotID: id} }

// OfVolume returns a volume as the source of another volume.
func OfVolume(id string) volume.Source { return volume.Source{VolumeID: id} }

// Sized returns a copy of r with another size range.
func Sized(r provision.CreateRequest, required, limit int64) provision.CreateRequest {
	r.Size = volume.Range{RequiredBytes: required, LimitBytes: limit}
	return r
}

// FullCopy returns a request for a full copy of a source.
func FullCopy(r provision.CreateRequest, s volume.Source) provision.CreateRequest {
	return With(From(r, s), "cloneMode", "full")
}

// Larger returns a request to expand a volume.
func Larger(id string, required, limit int64) provision.ExpandRequest {
	return provision.ExpandRequest{VolumeID: id, Size: volume.Range{RequiredBytes: required, LimitBytes: limit}}
}

// OwnedBy returns a request for the NFS volume "v" with the metadata of a claim.
func OwnedBy(claim, namespace, name string) provision.CreateRequest {
	r := With(Request("v", volume.NFS), "csi.storage.k8s.io/pvc/name", claim)
	r = With(r, "csi.storage.k8s.io/pvc/namespace", namespace)
	return With(r, "csi.storage.k8s.io/pv/name", name)
}

// KeptFor7d returns a copy of r whose volume spends seven days in the trash.
func KeptFor7d(r provision.CreateRequest) provision.CreateRequest {
	return With(r, "keepDeleted", "7d")
}

// Encrypted returns a request for an encrypted volume with further keys and values.
func Encrypted(name, protocol string, pairs ...string) provision.CreateRequest {
	r := With(Request(name, protocol), "encryption", "on")
	for i := 0; i < len(pairs); i += 2 {
		r = With(r, pairs[i], pairs[i+1])
	}
	return r
}
