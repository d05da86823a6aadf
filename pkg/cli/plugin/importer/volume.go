package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// begin takes the import over from any earlier command, and retains both volumes.
func (j *job) begin(ctx context.Context) error {
	// The work on other claims may have taken long since the check.
	if err := j.read(ctx); err != nil {
		return err
	}
	if err := cmp.Or(j.checkObjects(), j.checkUnused(ctx)); err != nil {
		return err
	}
	if err := j.checkNewClaim(ctx); err != nil { // claims imported since the check may have used up a quota
		return err
	}
	next := j.withCurrentClaim()
	next.Action, next.IsDone, next.Command = j.Action, false, rand.Text()
	if err := j.store(ctx, j.theirs, next, retain); err != nil {
		return err
	}
	return j.store(ctx, j.ours, next, retain)
}

// reserve makes the claim's next volume wait for a claim of its name. Kubernetes prefers such a volume whatever the
// claim's class is, so a claim that a controller recreates does not start empty.
func (j *job) reserve(ctx context.Context) error {
	if err := j.read(ctx); err != nil {
		return err
	}
	from, to := j.ends()
	if from != nil && from.Spec.ClaimRef.UID == "" && !j.isBoundTo(from) {
		// A command in the other direction has reserved this volume. A UID that no claim has releases it.
		if err := j.patch(ctx, from, kubectl.Fields{}, kubectl.Fields{"claimRef": kubectl.Fields{"uid": from.UID}}); err != nil {
			return err
		}
	}
	if j.isBoundTo(to) && !j.claim.IsDeleted() {
		return nil
	}
	if j.isBoundTo(to) { // a command in the other direction has begun to delete it
		if err := j.awaitDeletion(ctx, j.claim.Meta); err != nil {
			return err
		}
	}
	var err error
	name := j.journal.Request.Source.VolumeName()
	if to == nil {
		err = j.createVolume(ctx, false)
	} else {
		name, err = to.Name, j.patch(ctx, to, kubectl.Fields{"pv.kubernetes.io/bound-by-controller": nil}, j.reservation())
	}
	if err != nil {
		return err
	}
	// The phase proves that the binding controller has the reservation in its cache.
	return await(ctx, "the PersistentVolume "+name+" to become available", func() (bool, error) {
		pv, err := kubectl.Get[kubectl.Volume](ctx, j.Kube, "", name)
		return pv != nil && (pv.Status.Phase == "Available" || pv.Status.Phase == "Bound"), err
	})
}

func (j *job) reservation() kubectl.Fields {
	return kubectl.Fields{
		"persistentVolumeReclaimPolicy": retain,
		"capacity":                      kubectl.Fields{"storage": j.journal.Capacity},
		"claimRef": kubectl.Fields{
			"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": j.name().Namespace, "name": j.name().Claim, "uid": nil, "resourceVersion": nil,
		},
	}
}

func (j *job) endImport(ctx context.Context) error {
	if err := j.secureClaim(ctx); err != nil {
		return err
	}
	next := j.journal
	next.IsDone = true
	if err := j.store(ctx, j.ours, next, next.Policy); err != nil {
		return err
	}
	return j.store(ctx, j.theirs, next, retain)
}

// endUndo leaves the old PersistentVolume retained. A tool whose manifest still has Tarn's class can replace the claim,
// and the old driver has no trash.
func (j *job) endUndo(ctx context.Context) error {
	if err := j.secureClaim(ctx); err != nil {
		return err
	}
	if err := j.deleteVolume(ctx, j.ours); err != nil {
		return err
	}
	if err := j.patch(ctx, j.theirs, kubectl.Fields{annotation: nil}, kubectl.Fields{"persistentVolumeReclaimPolicy": retain}); err != nil {
		return err
	}
	class := j.claim.Spec.StorageClassName
	if isMisplaced := class == j.journal.Class && class != j.journal.OldClass; isMisplaced {
		j.addObstacles(fmt.Errorf("it has its data, but has returned with Tarn's class %q, so its PersistentVolume keeps the policy Retain", class))
	}
	return nil
}

// deleteVolume removes a retained PersistentVolume, if it exists.
func (j *job) deleteVolume(ctx context.Context, pv *kubectl.Volume) error {
	if pv == nil {
		return nil
	}
	if err := kubectl.DeleteVolume(ctx, j.Kube, pv.Meta); err != nil {
		return fmt.Errorf("cannot delete the PersistentVolume %s: %w", pv.Name, err)
	}
	return await(ctx, "the deletion of the PersistentVolume "+pv.Name+": if its driver is gone, remove its finalizers", func() (bool, error) {
		now, err := kubectl.Get[kubectl.Volume](ctx, j.Kube, "", pv.Name)
		return now == nil, err
	})
}
