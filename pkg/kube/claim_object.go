package kube

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Reference
	Annotations map[string]string
	// AddedAnnotations has the keys that were set by another tool than the one that has written the claim's spec.
	AddedAnnotations []string
	// BelongsToPod is true for the claim of a generic ephemeral volume, and for the working space of CDI's pods.
	BelongsToPod bool
	// HasVolume is true once the claim names a PersistentVolume, unless another driver has provisioned it.
	HasVolume bool
	// VolumeName is the claim's PersistentVolume of any driver, or empty.
	VolumeName string
}

// SelectedNode returns the Node that the scheduler has chosen for the claim's first pod. It is empty with immediate binding.
func (c Claim) SelectedNode() string { return c.Annotations["volume.kubernetes.io/selected-node"] }

// managedFields lists what one tool has set. See https://kubernetes.io/docs/reference/using-api/server-side-apply/.
type managedFields struct {
	Metadata struct {
		Annotations map[string]struct{} `json:"f:annotations"`
	} `json:"f:metadata"`
	Spec *struct{} `json:"f:spec"`
}

func addedAnnotations(o *corev1.PersistentVolumeClaim) (keys []string) {
	for _, tool := range o.ManagedFields {
		var fields managedFields
		if tool.FieldsV1 == nil || json.Unmarshal(tool.FieldsV1.GetRawBytes(), &fields) != nil || fields.Spec != nil {
			continue
		}
		for field := range fields.Metadata.Annotations {
			if key, isKey := strings.CutPrefix(field, "f:"); isKey {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

func claimFrom(o *corev1.PersistentVolumeClaim, driver string) Claim {
	return Claim{
		Reference: Reference{"v1", "PersistentVolumeClaim", o.Namespace, o.Name, string(o.UID)}, Annotations: o.Annotations, BelongsToPod: belongsToPod(o),
		HasVolume:  o.Spec.VolumeName != "" && cmp.Or(o.Annotations["volume.kubernetes.io/storage-provisioner"], driver) == driver,
		VolumeName: o.Spec.VolumeName, AddedAnnotations: addedAnnotations(o),
	}
}

func belongsToPod(o *corev1.PersistentVolumeClaim) bool {
	isScratch := o.Labels["app"] == "containerized-data-importer" && strings.HasSuffix(o.Name, "-scratch")
	// A pod of a StatefulSet can own its claims too, but their names end with the pod's.
	isOwner := func(r metav1.OwnerReference) bool {
		return r.Kind == "Pod" && (isScratch || strings.HasPrefix(o.Name, r.Name+"-"))
	}
	return slices.ContainsFunc(o.OwnerReferences, isOwner) || cloneSource.MatchString(o.Name)
}

const uidPattern = `([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`

var (
	// temporaryClaim matches the names that lib-volume-populator and CDI derive from the UID of the
	// real claim. CDI uses "tmp-pvc" for its clones.
	temporaryClaim = regexp.MustCompile(`^(?:prime|tmp-pvc)-` + uidPattern + `$`)
	// cloneSource matches the claim from which a pod of CDI copies a snapshot.
	cloneSource = regexp.MustCompile(`^tmp-source-pvc-` + uidPattern + `$`)
)

// PopulatedUID returns the UID of the claim that gets the volume of a populator's temporary claim. It returns ""
// for the name of any other claim.
func PopulatedUID(name string) string {
	if match := temporaryClaim.FindStringSubmatch(name); match != nil {
		return match[1]
	}
	return ""
}

func isTemporaryClaim(name string) bool { return temporaryClaim.MatchString(name) }
