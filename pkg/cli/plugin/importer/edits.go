package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/workloads"
)

// legacyClass is the annotation that named a claim's class before storageClassName existed.
const legacyClass = "volume.beta.kubernetes.io/storage-class"

// ordinal ends the name of each claim that a StatefulSet has created.
var ordinal = regexp.MustCompile(`-\d+$`)

func (j *job) addEdit(format string, args ...any) {
	j.edits = append(j.edits, fmt.Sprintf(format, args...))
}

// listEdits finds what the user's manifests need, so that they can be applied to the new claim.
func (j *job) listEdits(ctx context.Context) error {
	saved := j.journal.Claim
	if name, howToPause := workloads.ManagerOf(kubectl.Meta{Labels: saved.Labels, Annotations: saved.Annotations}); howToPause != "" {
		j.addNotes(fmt.Sprintf("it is managed by %s: %s, and resume after the edits", name, howToPause))
	}
	// The claim does not show whether its manifest has a volumeName, because users also add the one that it has got.
	j.addEdit("set storageClassName to %s, even if the manifest has none; if it has a volumeName, set that to %s", cmp.Or(j.nextClass(), `""`), j.nextVolume())
	if !j.journal.KeepsSources {
		j.addEdit("remove any dataSource, dataSourceRef and selector, which an earlier plugin has dropped from the claim")
	}
	if from, _ := j.ends(); j.isBoundTo(from) {
		j.listDroppedFields(from)
	}
	return errors.Join(j.editStatefulSet(ctx), j.editSnapshotClass(ctx))
}

func (j *job) listDroppedFields(from *kubectl.Volume) {
	if _, isSet := j.claim.Annotations[legacyClass]; isSet {
		j.addEdit("remove the annotation %s", legacyClass)
	}
	if j.claim.Spec.AttributesClass != "" {
		j.addEdit("remove volumeAttributesClassName")
	}
	manager, _ := workloads.ManagerOf(from.Meta)
	if hasManifest := manager != "" || from.Annotations[lastApplied] != ""; hasManifest && j.Action == Import {
		j.addEdit("remove the PersistentVolume %s from the manifests; an undo is possible only while the cluster still has it", from.Name)
	}
}

// editStatefulSet finds the StatefulSet whose template has the claim, by the name TEMPLATE-STATEFULSET-ORDINAL.
func (j *job) editStatefulSet(ctx context.Context) error {
	namespace := j.name().Namespace
	if !ordinal.MatchString(j.name().Claim) {
		return nil
	}
	sets, err := kubectl.ListWorkloads(ctx, j.Kube, kubectl.StatefulSets, namespace, "--selector=")
	if kubectl.IsForbidden(err) {
		j.addNotes("you cannot list StatefulSets, so the edits omit any volumeClaimTemplates")
		return nil
	}
	for _, set := range sets {
		for _, template := range set.Spec.VolumeClaimTemplates {
			hasClaim := template.Name+"-"+set.Name == ordinal.ReplaceAllString(j.name().Claim, "")
			if hasClaim && template.Spec.StorageClassName != j.nextClass() {
				j.addEdit("its class is in the immutable volumeClaimTemplates, so before you deploy, run `kubectl -n %s delete statefulset %s --cascade=orphan`", namespace, set.Name)
			}
		}
	}
	return err
}

// editSnapshotClass names the VolumeSnapshotClasses that no longer work for the claim.
func (j *job) editSnapshotClass(ctx context.Context) error {
	if j.theirs == nil {
		return nil
	}
	classes, err := kubectl.List[kubectl.SnapshotClass](ctx, j.Kube, "")
	if kubectl.IsForbidden(err) {
		j.addNotes("you cannot list VolumeSnapshotClasses, so the edits omit them")
	}
	if kubectl.IsForbidden(err) || kubectl.LacksResource(err) {
		return nil
	}
	byDriver := map[string][]string{}
	for _, c := range classes {
		byDriver[c.Driver] = append(byDriver[c.Driver], c.Name)
	}
	from, to := j.theirs.Spec.CSI.Driver, j.Driver
	if j.Action == Undo {
		from, to = to, from
	}
	if len(byDriver[from]) > 0 {
		j.addEdit("where VolSync or a schedule takes its snapshots, replace the VolumeSnapshotClass %s by %s",
			strings.Join(byDriver[from], " or "), cmp.Or(strings.Join(byDriver[to], " or "), "a new one for "+to))
	}
	return err
}
