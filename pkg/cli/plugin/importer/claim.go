package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// savedClaim is what a claim keeps, other than its name. That includes all immutable fields but its class and its volume,
// because its manifest could not be applied again without them.
type savedClaim struct {
	UID         string            `json:"uid"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
	Owners      []kubectl.Fields  `json:"owners,omitempty"`
	AccessModes []string          `json:"accessModes"`
	VolumeMode  string            `json:"volumeMode"`
	Requests    map[string]string `json:"requests"`
	Limits      map[string]string `json:"limits,omitempty"`
	// No provisioner or populator acts on these three for a claim that names its volume.
	DataSource    kubectl.Fields `json:"dataSource,omitempty"`
	DataSourceRef kubectl.Fields `json:"dataSourceRef,omitempty"`
	Selector      kubectl.Fields `json:"selector,omitempty"`
	// Managers is the value for managedFields.
	Managers []kubectl.Fields `json:"managers,omitempty"`
}

const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// bindingDomains has the annotations in which Kubernetes records a binding.
var bindingDomains = []string{"pv.kubernetes.io", "volume.kubernetes.io", "volume.beta.kubernetes.io", "volume.alpha.kubernetes.io"}

// isAboutBinding reports whether an annotation describes the binding or its import, and so does not apply to the next one.
func isAboutBinding(key string) bool {
	return key == annotation || slices.Contains(bindingDomains, path.Dir(key))
}

func saveClaim(c *kubectl.Claim, volumeMode string) savedClaim {
	annotations := maps.Clone(c.Annotations)
	maps.DeleteFunc(annotations, func(key, _ string) bool { return isAboutBinding(key) })
	return savedClaim{
		UID: c.UID, Labels: c.Labels, Annotations: annotations, Owners: c.OwnerReferences, Managers: managersToKeep(c.ManagedFields),
		AccessModes: c.Spec.AccessModes, VolumeMode: volumeMode, Requests: c.Spec.Resources.Requests, Limits: c.Spec.Resources.Limits,
		DataSource: c.Spec.DataSource, DataSourceRef: c.Spec.DataSourceRef, Selector: c.Spec.Selector,
	}
}

var accessModes = map[string]volume.AccessMode{
	"ReadWriteOnce": volume.SingleNodeWriter, "ReadWriteOncePod": volume.SingleNodeSingleWriter,
	"ReadOnlyMany": volume.MultiNodeReaderOnly, "ReadWriteMany": volume.MultiNodeMultiWriter,
}

// withCurrentClaim returns the journal with the present state of a bound claim, which may have changed since an interruption.
func (j *job) withCurrentClaim() journal {
	next, pv, c := j.journal, j.boundVolume(), j.claim
	if pv == nil {
		return next
	}
	if !next.isUnderWay() { // later, the policy is the import's own Retain
		next.Policy = pv.Spec.ReclaimPolicy
	}
	next.Claim = saveClaim(c, pv.Spec.VolumeMode)
	if earlier := j.journal.Claim; next.isUnderWay() && earlier.UID != c.UID { // someone may have recreated it from a bare manifest
		next.Claim.UID, next.Claim.Labels, next.Claim.Annotations = earlier.UID, merged(earlier.Labels, c.Labels), merged(earlier.Annotations, next.Claim.Annotations)
		if len(c.OwnerReferences) == 0 {
			next.Claim.Owners = earlier.Owners
		}
		if wasCreatedByTarn(c) && len(earlier.Managers) > 0 {
			next.Claim.Managers = earlier.Managers
		}
	}
	next.Capacity = pv.Spec.Capacity.Storage
	next.Request.SizeBytes, next.Request.IsBlock, next.Request.Modes = bytesOf(next.Capacity), pv.Spec.VolumeMode == "Block", nil
	for _, mode := range c.Spec.AccessModes {
		next.Request.Modes = append(next.Request.Modes, accessModes[mode])
	}
	return next
}

func merged(earlier, later map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, earlier)
	maps.Copy(all, later)
	return all
}

func (j *job) newClaim(owners []kubectl.Fields) kubectl.Fields {
	saved := j.journal.Claim
	spec := kubectl.Fields{
		"accessModes": saved.AccessModes, "volumeMode": saved.VolumeMode, "resources": kubectl.Fields{"requests": saved.Requests, "limits": saved.Limits},
		"storageClassName": j.nextClass(), "volumeName": j.nextVolume(),
		"dataSource": saved.DataSource, "dataSourceRef": saved.DataSourceRef, "selector": saved.Selector,
	}
	if _, to := j.ends(); to != nil && to.Spec.AttributesClass != "" {
		spec["volumeAttributesClassName"] = to.Spec.AttributesClass
	}
	// `kubectl create` would replace this annotation by the new claim, so secureClaim adds it later.
	annotations := maps.Clone(saved.Annotations)
	delete(annotations, lastApplied)
	return kubectl.Fields{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec, "metadata": kubectl.Fields{
		"namespace": j.name().Namespace, "name": j.name().Claim, "labels": saved.Labels, "annotations": annotations, "ownerReferences": owners,
	}}
}

// deleteClaim returns once the claim has left its volume. Kubernetes keeps a claim for as long as a pod has it, and
// starts no further pod with it. So no pod can use the old volume afterwards.
func (j *job) deleteClaim(ctx context.Context) error {
	if err := j.read(ctx); err != nil {
		return err
	}
	from, _ := j.ends()
	if !j.isBoundTo(from) {
		return nil
	}
	if from.Spec.ReclaimPolicy != retain {
		return fmt.Errorf("something has reset the reclaim policy of %s: pause whatever manages that PersistentVolume", from.Name)
	}
	if err := cmp.Or(j.checkUnused(ctx), j.checkSnapshots(ctx)); err != nil {
		return err
	}
	old := j.claim.Meta
	if !old.IsDeleted() {
		if err := kubectl.DeleteClaim(ctx, j.Kube, old); err != nil {
			return fmt.Errorf("cannot delete the claim: %w", err)
		}
	}
	return j.awaitDeletion(ctx, old)
}

func (j *job) awaitDeletion(ctx context.Context, old kubectl.Meta) error {
	return await(ctx, "the deletion of the old claim: stop any pod that has started with it", func() (bool, error) {
		now, err := kubectl.Get[kubectl.Claim](ctx, j.Kube, old.Namespace, old.Name)
		return now == nil || now.UID != old.UID, err
	})
}

// createClaim also accepts a claim that someone else has recreated, once it is bound to the reserved volume.
func (j *job) createClaim(ctx context.Context) error {
	var refusal error
	err := await(ctx, "the binding of the new claim: see `kubectl describe pvc`", func() (bool, error) {
		if err := j.read(ctx); err != nil {
			return false, err
		}
		switch _, to := j.ends(); {
		case to == nil:
			return false, errors.New("the reserved PersistentVolume has been deleted")
		case j.claim != nil && j.claim.Spec.VolumeName != "" && j.claim.Spec.VolumeName != to.Name:
			return false, j.strangerError()
		case j.claim != nil:
			return j.isBoundTo(to) && j.claim.Status.Phase == "Bound", nil
		}
		owners, err := j.livingOwners(ctx)
		if err != nil {
			return false, err
		}
		// A quota needs a moment to forget the old claim.
		if refusal = kubectl.Create(ctx, j.Kube, j.newClaim(owners), false); refusal == nil || kubectl.IsExisting(refusal) || exceedsQuota(refusal) {
			return false, nil
		}
		return false, errors.New("cannot create the claim")
	})
	if err != nil {
		return errors.Join(err, refusal)
	}
	return nil
}

// secureClaim prepares the return of a policy that deletes data. It changes the claim's version, so that the pending
// deletion of an earlier command fails. It also adds the metadata that a recreated claim lacks.
func (j *job) secureClaim(ctx context.Context) error {
	if err := j.read(ctx); err != nil {
		return err
	}
	if _, to := j.ends(); !j.isBoundTo(to) || j.claim.IsDeleted() {
		return errors.New("the claim has been deleted again: pause whatever deletes it")
	}
	j.journal = j.withCurrentClaim()
	saved := j.journal.Claim
	complete := kubectl.Fields{"labels": saved.Labels, "annotations": merged(saved.Annotations, map[string]string{annotation: j.journal.Command})}
	if len(j.claim.OwnerReferences) == 0 {
		owners, err := j.livingOwners(ctx)
		if complete["ownerReferences"] = owners; err != nil {
			return err
		}
	}
	final := kubectl.Fields{"annotations": kubectl.Fields{annotation: nil}, "managedFields": saved.Managers}
	for _, metadata := range []kubectl.Fields{complete, final} {
		claim, err := kubectl.Patch[kubectl.Claim](ctx, j.Kube, j.claim.Meta, metadata, nil)
		if err != nil {
			return err
		}
		j.claim = claim
	}
	return nil
}
