package record

import (
	"cmp"
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// Recoverable describes a volume in enough detail to recreate a lost PersistentVolume.
// All of its data is read from the pool.
type Recoverable struct {
	volume.Volume
	// Name is the name from the CreateVolume request.
	Name     string
	UUID     string
	Protocol string
	Owner    volume.Owner
	// Capabilities are the capabilities from the CreateVolume request.
	Capabilities []volume.Capability
	// Zone is the zone of the volume's pool. It can be empty.
	Zone string `json:",omitempty"`
}

// Recoverable converts r to a Recoverable. If the volume cannot be recovered, the
// second result gives the reason.
func (r *Volume) Recoverable() (Recoverable, string) {
	if r.Err != nil {
		return Recoverable{}, r.Err.Error()
	}
	if r.Params.Ephemeral {
		return Recoverable{}, "the volume is ephemeral: it was created for " + cmp.Or(volume.Printable(ReadOwner(r.Dataset).String()), "-") + ", and the node deletes it when the pod ends"
	}
	v := Recoverable{Volume: r.Describe(), UUID: r.UUID, Protocol: r.Params.Protocol, Owner: ReadOwner(r.Dataset), Zone: ReadZone(r.Dataset)}
	if err := json.Unmarshal([]byte(r.Name), &v.Name); err != nil {
		return Recoverable{}, "property " + volume.PropName + " is invalid: " + err.Error()
	}
	for _, text := range r.Request.Capabilities {
		c, ok := volume.ParseCapability(text)
		if !ok {
			return Recoverable{}, "property " + volume.PropRequest + " has an invalid capability: correct it with `zfs set`"
		}
		v.Capabilities = append(v.Capabilities, c)
	}
	switch {
	case len(v.Capabilities) == 0:
		return Recoverable{}, "property " + volume.PropRequest + " has no capabilities: correct it with `zfs set`"
	case v.CapacityBytes <= 0:
		return Recoverable{}, "the volume's size cannot be read: set the refquota property of the dataset to the intended size"
	}
	return v, ""
}
