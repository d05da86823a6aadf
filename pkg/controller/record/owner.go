package record

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxOwner is the maximum length of a stored name in bytes. It equals the limit for
// Kubernetes object names.
const maxOwner = 253

const (
	paramClaim     = "csi.storage.k8s.io/pvc/name"
	paramNamespace = "csi.storage.k8s.io/pvc/namespace"
	paramVolume    = "csi.storage.k8s.io/pv/name"
)

// OwnerParameters returns the parameters from which OwnerOf reads a claim.
func OwnerParameters(o volume.Owner) map[string]string {
	return map[string]string{paramClaim: o.Claim, paramNamespace: o.Namespace, paramVolume: o.Volume}
}

// OwnerOf extracts the owner from the parameters of a request. external-provisioner adds the
// owner parameters when it runs with --extra-create-metadata. For an ephemeral volume, the
// node service adds them.
func OwnerOf(parameters map[string]string) volume.Owner {
	if parameters[class.ParamEphemeral] == "true" {
		return volume.Owner{Pod: TruncateName(parameters[class.ParamPodName]), Namespace: TruncateName(parameters[class.ParamPodNamespace])}
	}
	return volume.Owner{
		Claim:     TruncateName(parameters[paramClaim]),
		Namespace: TruncateName(parameters[paramNamespace]),
		Volume:    TruncateName(parameters[paramVolume]),
	}
}

// TruncateName shortens s to maxOwner bytes, at a character boundary.
func TruncateName(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxOwner)], "")
}

// OwnerSettings returns the owner property, or nil if the owner is unknown.
func OwnerSettings(o volume.Owner) []zfs.Setting {
	raw, err := json.Marshal(o)
	if err != nil || o == (volume.Owner{}) { // err is always nil, because o contains only strings
		return nil
	}
	return []zfs.Setting{{Name: volume.PropOwner, Value: string(raw)}}
}

// ReadOwner parses the owner property. A missing or invalid value yields the zero owner.
func ReadOwner(d zfs.Dataset) volume.Owner {
	o, _ := readJSON[volume.Owner](d, volume.PropOwner)
	return o
}

// RefersTo reports whether a command's argument is one of the names of a volume.
func RefersTo(argument, id, uuid, dataset string, o volume.Owner) bool {
	_, component, _ := strings.Cut(id, "/")
	return argument != "" && slices.Contains([]string{id, component, uuid, dataset, o.Volume, o.String()}, argument)
}
