package kube

import (
	"cmp"
	"io"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/yamlout"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const snapshotGroup = "snapshot.storage.k8s.io"

// manifest is an object with the few fields that a restore needs.
type manifest struct {
	APIVersion string            `yaml:"apiVersion"`
	Kind       string            `yaml:"kind"`
	Metadata   map[string]string `yaml:"metadata"`
	Spec       map[string]any    `yaml:"spec"`
}

// WriteRestoreClaim writes a claim that restores a snapshot of v into a new volume. If the snapshot's
// VolumeSnapshot is not recorded, it also writes one that refers to the snapshot and never deletes it.
// It returns warnings for the operator.
func WriteRestoreClaim(w io.Writer, driver string, v record.Recoverable, s report.SnapshotEntry, classes Classes) (warnings []string, err error) {
	like := newPersistentVolume(driver, v)
	source := s.VolumeSnapshot
	var objects []manifest
	if !volume.ValidSubdomain(source.Name) || !dnsLabel.MatchString(source.Namespace) {
		source = record.SnapshotObject{Namespace: v.Owner.Namespace, Name: "tarn-" + s.GUID}
		if !dnsLabel.MatchString(source.Namespace) {
			source.Namespace = "default"
		}
		objects = importSnapshot(driver, s.ID, source, like.Spec.VolumeMode)
	}
	name := strings.TrimPrefix(v.Owner.Claim+"-restored", "-")
	if !volume.ValidSubdomain(name) {
		name = "restored"
	}
	class := classes.lookup(v.Protocol, like)
	if class == "" {
		warnings = append(warnings, "the pool does not store the class of a claim: replace CLASS, or pass --storage-class")
	}
	objects = append(objects, manifest{"v1", "PersistentVolumeClaim", map[string]string{"name": name, "namespace": source.Namespace}, map[string]any{
		// CLASS is an invalid name, so Kubernetes rejects it instead of using the default class.
		"storageClassName": cmp.Or(class, "CLASS"),
		"accessModes":      like.Spec.AccessModes,
		"volumeMode":       like.Spec.VolumeMode,
		"resources":        map[string]any{"requests": like.Spec.Capacity},
		"dataSource":       map[string]string{"apiGroup": snapshotGroup, "kind": "VolumeSnapshot", "name": source.Name},
	}})
	var documents []string
	for _, o := range objects {
		text, err := yamlout.Manifest(o)
		if err != nil {
			return warnings, err
		}
		documents = append(documents, string(text))
	}
	_, err = io.WriteString(w, strings.Join(documents, "---\n"))
	return warnings, err
}

// importSnapshot returns the objects that make an existing snapshot available under a name.
func importSnapshot(driver, id string, as record.SnapshotObject, volumeMode string) []manifest {
	names := map[string]string{"name": as.Name, "namespace": as.Namespace}
	return []manifest{
		{snapshotGroup + "/v1", "VolumeSnapshotContent", map[string]string{"name": as.Name}, map[string]any{
			"deletionPolicy": "Retain", "driver": driver, "source": map[string]string{"snapshotHandle": id},
			"sourceVolumeMode": volumeMode, "volumeSnapshotRef": names,
		}},
		{snapshotGroup + "/v1", "VolumeSnapshot", names, map[string]any{"source": map[string]string{"volumeSnapshotContentName": as.Name}}},
	}
}
