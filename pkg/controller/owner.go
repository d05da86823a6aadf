package controller

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// maxOwner is the maximum length of a stored name in bytes. It equals the limit for
// Kubernetes object names.
const maxOwner = 253

// ownerOf extracts the owner from the parameters of a request. external-provisioner adds the
// owner parameters when it runs with --extra-create-metadata. For an ephemeral volume, the
// node service adds them.
func ownerOf(parameters map[string]string) volume.Owner {
	if parameters[class.ParamEphemeral] == "true" {
		return volume.Owner{Pod: truncateName(parameters[class.ParamPodName]), Namespace: truncateName(parameters[class.ParamPodNamespace])}
	}
	return volume.Owner{
		Claim:     truncateName(parameters["csi.storage.k8s.io/pvc/name"]),
		Namespace: truncateName(parameters["csi.storage.k8s.io/pvc/namespace"]),
		Volume:    truncateName(parameters["csi.storage.k8s.io/pv/name"]),
	}
}

// truncateName shortens s to maxOwner bytes, at a character boundary.
func truncateName(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxOwner)], "")
}

// ownerSettings returns the owner property, or nil if the owner is unknown.
func ownerSettings(o volume.Owner) []zfs.Setting {
	raw, err := json.Marshal(o)
	if err != nil || o == (volume.Owner{}) { // err is always nil, because owner contains only strings
		return nil
	}
	return []zfs.Setting{{Name: volume.PropOwner, Value: string(raw)}}
}

// readOwner parses the owner property. A missing or invalid value yields the zero owner.
func readOwner(d zfs.Dataset) volume.Owner {
	var o volume.Owner
	raw, _ := d.Own(volume.PropOwner)
	if err := json.Unmarshal([]byte(raw), &o); err != nil {
		return volume.Owner{}
	}
	return o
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
	o := volume.Owner{Claim: truncateName(b.Claim), Namespace: truncateName(b.Namespace), Volume: truncateName(b.PersistentVolume)}
	spec := op.Spec{What: "record claim", Keys: []string{id.String()}, Detached: true, Wait: reconcileWait, Background: true}
	return s.operation(id.Pool, spec).Do(ctx, func(ctx context.Context) error {
		_, r, err := s.load(ctx, id, anyState)
		if err != nil || r.uuid != b.UUID || readOwner(r.dataset) == o {
			return fault.IgnoreNotFound(err)
		}
		if err := s.cfg.ZFS.SetAll(ctx, r.dataset.Name, ownerSettings(o)); err != nil {
			return wrapZFSError(err, "record the claim of volume %s", id)
		}
		s.log(id).WithField("owner", o.String()).Info("recorded the volume's new claim")
		return nil
	})
}
