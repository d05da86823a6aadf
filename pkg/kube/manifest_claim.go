package kube

import "io"

// WriteBoundClaims writes the claim for which each PersistentVolume is reserved.
func WriteBoundClaims(w io.Writer, list []PersistentVolume) error {
	var claims []manifest
	for _, o := range list {
		if ref := o.Spec.ClaimRef; ref != nil {
			claims = append(claims, manifest{ref.APIVersion, ref.Kind, map[string]string{"name": ref.Name, "namespace": ref.Namespace}, map[string]any{
				"storageClassName": o.Spec.StorageClass, // even if it is empty, or the claim would get the default class
				"accessModes":      o.Spec.AccessModes,
				"volumeMode":       o.Spec.VolumeMode,
				"volumeName":       o.Metadata.Name,
				"resources":        map[string]any{"requests": o.Spec.Capacity},
			}})
		}
	}
	return WriteManifests(w, claims)
}
