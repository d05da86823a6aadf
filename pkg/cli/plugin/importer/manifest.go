package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const sidecarPrefix = "csi.storage.k8s.io/"

// secretFields maps the secrets of a StorageClass to the fields of a PersistentVolume.
var secretFields = map[string]string{
	"controller-publish": "controllerPublishSecretRef", "controller-expand": "controllerExpandSecretRef",
	"node-stage": "nodeStageSecretRef", "node-publish": "nodePublishSecretRef", "node-expand": "nodeExpandSecretRef",
}

// createVolume creates Tarn's PersistentVolume as external-provisioner would for the class, but retained.
func (j *job) createVolume(ctx context.Context, isDryRun bool) error {
	annotations, journalErr := j.journal.annotations()
	source, err := j.csiSource()
	if err := errors.Join(journalErr, err); err != nil {
		return err
	}
	annotations["pv.kubernetes.io/provisioned-by"] = j.Driver // external-provisioner deletes no other volumes
	spec := j.reservation()
	maps.Copy(spec, kubectl.Fields{
		"storageClassName": j.class.Name, "mountOptions": j.class.MountOptions, "csi": source,
		"accessModes": j.journal.Claim.AccessModes, "volumeMode": j.journal.Claim.VolumeMode,
	})
	if zone := j.answer.Zone; zone != "" {
		term := kubectl.Fields{"matchExpressions": []kubectl.Fields{{"key": volume.ZoneKey, "operator": "In", "values": []string{zone}}}}
		spec["nodeAffinity"] = kubectl.Fields{"required": kubectl.Fields{"nodeSelectorTerms": []kubectl.Fields{term}}}
	}
	metadata := kubectl.Fields{"name": j.journal.Request.Source.VolumeName(), "annotations": annotations}
	if err := kubectl.Create(ctx, j.Kube, kubectl.Fields{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}, isDryRun); err != nil {
		return fmt.Errorf("cannot create Tarn's PersistentVolume: %w", err)
	}
	return nil
}

func (j *job) csiSource() (kubectl.Fields, error) {
	parameters := j.class.Parameters
	source := kubectl.Fields{"driver": j.Driver, "volumeHandle": j.answer.Handle, "volumeAttributes": j.answer.Attributes}
	if !j.journal.Request.IsBlock { // the filesystem that a disk has counts, and not that of the class
		source["fsType"] = cmp.Or(j.answer.Attributes[volume.ContextFSType], parameters[sidecarPrefix+"fstype"], parameters["fsType"])
	}
	templates := strings.NewReplacer("${pv.name}", j.journal.Request.Source.VolumeName(), "${pvc.name}", j.name().Claim, "${pvc.namespace}", j.name().Namespace)
	for call, field := range secretFields {
		value := func(key string) string {
			return templates.Replace(cmp.Or(parameters[sidecarPrefix+call+"-"+key], parameters[sidecarPrefix+key]))
		}
		if name := value("secret-name"); strings.Contains(name, "$") {
			return nil, fmt.Errorf("the class names the secret %s, which an import cannot resolve: use another class", name)
		} else if name != "" {
			source[field] = kubectl.Fields{"name": name, "namespace": value("secret-namespace")}
		}
	}
	return source, nil
}
