package controller

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// maxOwner is the maximum length of a stored name in bytes. It equals the limit for
// Kubernetes object names.
const maxOwner = 253

// owner identifies the claim or pod that uses a volume.
type owner struct {
	Claim     string `json:"claim,omitempty"`
	Pod       string `json:"pod,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Volume    string `json:"volume,omitempty"`
}

// ownerOf extracts the owner from the parameters of a request. external-provisioner adds the
// owner parameters when it runs with --extra-create-metadata. For an ephemeral volume, the
// node service adds them.
func ownerOf(parameters map[string]string) owner {
	if parameters[ParamEphemeral] == "true" {
		return owner{Pod: truncateName(parameters[ParamPodName]), Namespace: truncateName(parameters[ParamPodNamespace])}
	}
	return owner{
		Claim:     truncateName(parameters["csi.storage.k8s.io/pvc/name"]),
		Namespace: truncateName(parameters["csi.storage.k8s.io/pvc/namespace"]),
		Volume:    truncateName(parameters["csi.storage.k8s.io/pv/name"]),
	}
}

// truncateName shortens s to maxOwner bytes, at a character boundary.
func truncateName(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxOwner)], "")
}

// settings returns the owner property, or nil if the owner is unknown.
func (o owner) settings() []zfs.Setting {
	raw, err := json.Marshal(o)
	if err != nil || o == (owner{}) { // err is always nil, because owner contains only strings
		return nil
	}
	return []zfs.Setting{{Name: volume.PropOwner, Value: string(raw)}}
}

// readOwner parses the owner property. A missing or invalid value yields the zero owner.
func readOwner(d zfs.Dataset) owner {
	var o owner
	raw, _ := d.Own(volume.PropOwner)
	if err := json.Unmarshal([]byte(raw), &o); err != nil {
		return owner{}
	}
	return o
}

// String returns the name of the pod, the claim or the PersistentVolume.
func (o owner) String() string {
	switch {
	case o.Pod != "":
		return "pod " + o.Namespace + "/" + o.Pod
	case o.Claim != "" && o.Namespace != "":
		return o.Namespace + "/" + o.Claim
	case o.Claim != "":
		return o.Claim
	}
	return o.Volume
}

// Binding describes the claim to which a volume's PersistentVolume is bound.
type Binding struct{ VolumeID, UUID, Namespace, Claim, PersistentVolume string }

// RecordClaim replaces the recorded owner of a volume. It does nothing if the volume no longer
// exists with the given UUID.
func (s *Service) RecordClaim(ctx context.Context, b Binding) error {
	id, err := s.parseVolumeID(b.VolumeID)
	if err != nil {
		return err
	}
	o := owner{Claim: truncateName(b.Claim), Namespace: truncateName(b.Namespace), Volume: truncateName(b.PersistentVolume)}
	spec := op.Spec{What: "record claim", Keys: []string{id.String()}, Detached: true, Wait: reconcileWait, Background: true}
	return s.operation(id.Pool, spec).Do(ctx, func(ctx context.Context) error {
		_, r, err := s.load(ctx, id, anyState)
		if err != nil || r.uuid != b.UUID || readOwner(r.dataset) == o {
			return ignoreNotFound(err)
		}
		if err := s.cfg.ZFS.SetAll(ctx, r.dataset.Name, o.settings()); err != nil {
			return wrapZFSError(err, "record the claim of volume %s", id)
		}
		s.log(id).WithField("owner", o.String()).Info("recorded the volume's new claim")
		return nil
	})
}
