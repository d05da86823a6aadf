package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/workloads"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

// check adds the obstacles that it finds. It returns one that makes further checks pointless.
func (j *job) check(ctx context.Context) error {
	if err := j.checkProgress(ctx); err != nil || j.idle != "" {
		return err
	}
	if err := cmp.Or(j.read(ctx), j.readCluster(ctx)); err != nil {
		return err
	}
	if j.Action == Finish {
		return j.checkFinish(ctx)
	}
	if j.Action == Import && (j.journal.IsDone || j.journal.Action == Finish) {
		// The late step of an overtaken undo can have returned the dataset.
		if err := j.checkOnHost(ctx, importing.Locate); err != nil || !j.isAtOldParent() {
			j.idle = "imported"
			return cmp.Or(err, j.checkClaimHasData(), j.checkClassOfClaim())
		}
	}
	if err := j.checkObjects(); err != nil {
		return err
	}
	j.journal = j.withCurrentClaim()
	j.addObstacles(j.checkUnused(ctx), j.checkSnapshots(ctx), j.checkDataVolume(ctx))
	step := importing.CheckUndo
	if j.Action == Import {
		step = importing.CheckImport
		if err := j.readClass(ctx); err != nil {
			return err
		}
	} else if _, err := j.requireZFSVolume(ctx); err != nil {
		return err
	}
	if err := j.checkOnHost(ctx, step); err != nil {
		return err
	}
	// The user reads the notes and the edits while a pod is still an obstacle.
	if err := errors.Join(j.noteChanges(ctx), j.listEdits(ctx)); err != nil || !j.isReady() {
		return err
	}
	return j.checkAdmission(ctx)
}

func (j *job) isAtOldParent() bool {
	return path.Base(j.answer.Dataset) == j.journal.Request.Source.Name
}

// checkProgress compares the action with the one that has run before.
func (j *job) checkProgress(ctx context.Context) error {
	switch last := j.journal; {
	case last.Driver != j.Driver:
		return fmt.Errorf("its import belongs to another installation: pass --driver %s", last.Driver)
	case last.Action == Finish && j.Action == Undo:
		return errors.New("--finish has begun, which ends the undo: repeat it")
	case j.Action == Finish && last.isUnderWay():
		return fmt.Errorf("its %s is incomplete: repeat that first", last.Action)
	case last.Action != "":
	case j.theirs.Spec.CSI.Driver == j.Driver && j.Action == Undo:
		return errors.New("it was not imported, or its import is finished")
	case j.theirs.Spec.CSI.Driver == j.Driver:
		j.idle = "finished"
	case j.Action == Import:
		return j.readSource(ctx)
	default:
		j.idle = "not imported"
	}
	return nil
}

// checkObjects makes sure that the claim and both volumes still belong together.
func (j *job) checkObjects() error {
	for _, pv := range []*kubectl.Volume{j.theirs, j.ours} {
		if pv == nil || pv.Spec.ClaimRef.Name == "" {
			continue
		}
		ref := pv.Spec.ClaimRef
		if isSameClaim := ref.Namespace == j.name().Namespace && ref.Name == j.name().Claim; !isSameClaim {
			return fmt.Errorf("the PersistentVolume %s now belongs to the claim %s/%s", pv.Name, pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name)
		}
	}
	switch _, to := j.ends(); {
	case j.ours != nil && j.ours.Spec.CSI.Driver != j.Driver:
		return fmt.Errorf("the PersistentVolume %s belongs to another driver", j.ours.Name)
	case to == nil && j.Action == Undo, to != nil && to.IsDeleted():
		return errors.New("the PersistentVolume that the claim would get has been deleted")
	case j.journal.Action == "" && j.theirs.IsDeleted():
		return errors.New("its PersistentVolume is being deleted, so no undo would be possible: use `tarn adopt`")
	case j.theirs != nil && j.theirs.Spec.CSI.ReadOnly:
		return errors.New("its PersistentVolume is read-only, and Tarn's would not be: use `tarn adopt`")
	case !j.journal.isUnderWay() && (j.claim == nil || j.claim.IsDeleted()):
		return errors.New("the claim has been deleted")
	case j.claim != nil && j.boundVolume() == nil:
		return j.strangerError()
	}
	return nil
}

func (j *job) strangerError() error {
	return errors.New("another claim has taken its name, and lacks the data: pause whatever creates that claim, save anything that was written to it, and delete it")
}

// explainUseBy returns the obstacle that a pod is. Its advice must not delete the claim, because the old drivers have no trash.
func (j *job) explainUseBy(ctx context.Context, pod kubectl.Pod) error {
	advice, err := workloads.Find(ctx, j.Kube, []kubectl.Claim{*j.claim})
	if len(advice.MayDeleteClaims) > 0 {
		return fmt.Errorf("pod %s uses it, and scaling %s down can delete the claim: set its whenScaled to Retain, and only then stop it", pod.Name, advice.MayDeleteClaims[0])
	}
	return errors.Join(fmt.Errorf("pod %s uses it: stop the workload, so that the pod is deleted", pod.Name), err)
}

// checkUnused does not apply to a claim that already has its final volume, whose pods may be running again.
func (j *job) checkUnused(ctx context.Context) error {
	from, _ := j.ends()
	if from == nil {
		return nil
	}
	attachments, err := kubectl.List[kubectl.Attachment](ctx, j.Kube, "")
	for _, a := range attachments {
		if a.Spec.Source.PersistentVolumeName == from.Name {
			err = fmt.Errorf("it is still attached to node %s: wait until Kubernetes has detached it", a.Spec.NodeName)
		}
	}
	if !j.isBoundTo(from) {
		return err
	}
	pods, podErr := kubectl.List[kubectl.Pod](ctx, j.Kube, j.name().Namespace)
	// Even a completed pod blocks the deletion of its claim.
	if i := slices.IndexFunc(pods, func(p kubectl.Pod) bool { return p.Uses(j.name().Claim) }); i >= 0 {
		err = j.explainUseBy(ctx, pods[i])
	}
	for _, finalizer := range j.claim.Finalizers {
		if finalizer != "kubernetes.io/pvc-protection" && finalizer != "orphan" {
			err = errors.Join(err, fmt.Errorf("the finalizer %s would block its replacement: wait until its controller has removed it", finalizer))
		}
	}
	if bytesOf(j.claim.Spec.Resources.Requests["storage"]) > bytesOf(cmp.Or(j.claim.Status.Capacity.Storage, from.Spec.Capacity.Storage)) {
		err = errors.Join(err, errors.New("its expansion is unfinished: run its pod until the claim shows the new size"))
	}
	return errors.Join(err, podErr)
}

// checkSnapshots finds the VolumeSnapshots that would stop working. It accepts democratic-csi's detached snapshots,
// which are datasets of their own, and have no "@" in their IDs.
func (j *job) checkSnapshots(ctx context.Context) error {
	from, _ := j.ends()
	if !j.isBoundTo(from) {
		return nil
	}
	contents, err := kubectl.List[kubectl.SnapshotContent](ctx, j.Kube, "")
	if kubectl.LacksResource(err) {
		return nil
	}
	for _, c := range contents {
		id, name := cmp.Or(c.Status.SnapshotHandle, c.Spec.Source.SnapshotHandle, c.Spec.Source.VolumeHandle+"@"), c.Spec.VolumeSnapshotRef.Name
		switch {
		case c.Spec.Driver != from.Spec.CSI.Driver || !strings.HasPrefix(id, from.Spec.CSI.VolumeHandle+"@"):
		case j.Action == Undo:
			err = errors.Join(err, fmt.Errorf("the VolumeSnapshot %s depends on it: delete that first", name))
		case j.LeavesSnapshots:
			j.addNotes("the VolumeSnapshot " + name + " stops working, but its ZFS snapshot moves with the dataset")
		default:
			err = errors.Join(err, fmt.Errorf("the VolumeSnapshot %s would be left behind: delete it, or pass --leave-snapshots", name))
		}
	}
	return err
}

func (j *job) readClass(ctx context.Context) (err error) {
	name := cmp.Or(j.Class, j.journal.Class)
	switch {
	case name == "":
		return errors.New("it needs a class of Tarn: pass --storage-class")
	case name != cmp.Or(j.journal.Class, name):
		return fmt.Errorf("its import has begun with the class %s: pass that class, or run --undo first", j.journal.Class)
	}
	if j.class, err = kubectl.Get[kubectl.Class](ctx, j.Kube, "", name); err != nil || j.class == nil || j.class.Provisioner != j.Driver {
		return cmp.Or(err, fmt.Errorf("%s is not a class of %s: see `kubectl get storageclass`", name, j.Driver))
	}
	j.journal.Class, j.journal.Request.Parameters = name, j.class.Parameters
	return nil
}

// readCluster ignores the journal's value, because the objects may have been restored into another cluster.
func (j *job) readCluster(ctx context.Context) error {
	system, err := kubectl.Get[kubectl.Namespace](ctx, j.Kube, "", "kube-system")
	if system != nil {
		j.journal.Request.Cluster = system.UID
	}
	return err
}

func (j *job) checkOnHost(ctx context.Context, step importing.Step) (err error) {
	j.answer, err = j.Host(ctx, j.request(step))
	j.journal.Request.GUID = cmp.Or(j.journal.Request.GUID, j.answer.GUID)
	j.obstacles = append(j.obstacles, j.answer.Obstacles...)
	j.addNotes(j.answer.Notes...)
	handle := j.answer.Handle
	if handle == "" {
		return err
	}
	hasOtherName := path.Base(handle) != j.journal.Request.Source.VolumeName()
	contradictsVolume := j.ours != nil && j.ours.Spec.CSI.VolumeHandle != handle
	if hasOtherName || contradictsVolume {
		return fmt.Errorf("the host would serve the unexpected volume %s: run --undo, and begin again", handle)
	}
	return err
}

// checkAdmission lets the API server check the user's rights and its policies, so that no claim is deleted in vain.
func (j *job) checkAdmission(ctx context.Context) error {
	if _, to := j.ends(); to == nil {
		if err := j.createVolume(ctx, true); err != nil {
			return err
		}
	}
	return j.checkNewClaim(ctx)
}

func (j *job) checkNewClaim(ctx context.Context) error {
	if from, _ := j.ends(); !j.isBoundTo(from) {
		return nil
	}
	if err := kubectl.Delete[kubectl.Claim](ctx, j.Kube, j.claim.Meta, true); err != nil {
		return fmt.Errorf("cannot replace the claim: %w", err)
	}
	owners, err := j.livingOwners(ctx)
	if err == nil {
		err = kubectl.Create(ctx, j.Kube, j.newClaim(owners), true)
	}
	switch {
	case err == nil, kubectl.IsExisting(err):
		return nil
	case exceedsQuota(err): // the dry run counts both claims
		return j.checkQuotas(ctx)
	}
	return fmt.Errorf("cannot replace the claim: %w", err)
}

// checkClassOfClaim reports a claim that a controller or a GitOps tool has recreated from its old manifest.
func (j *job) checkClassOfClaim() error {
	if j.isBoundTo(j.ours) && j.claim.Spec.StorageClassName != j.journal.Class {
		return fmt.Errorf("it has its data, but has returned with the old class %q: change the class to %s in its manifest, and then undo and repeat the import",
			j.claim.Spec.StorageClassName, j.journal.Class)
	}
	return nil
}

// checkClaimHasData detects a claim that has been replaced since its import, and so has another volume.
func (j *job) checkClaimHasData() error {
	switch {
	case j.claim == nil || j.theirs == nil:
	case j.answer.IsDeleted:
		return fmt.Errorf("the claim has been replaced, and its imported data is in the trash: see `kubectl tarn trash list`, or if that is intended, delete the PersistentVolume %s", j.theirs.Name)
	case j.answer.Dataset == "":
		return fmt.Errorf("no selected host has the imported dataset: if the claim has since come from a backup, delete the PersistentVolume %s", j.theirs.Name)
	case j.ours != nil && !j.isBoundTo(j.ours):
		return fmt.Errorf("the claim has been replaced, and its imported data is in the PersistentVolume %s", j.ours.Name)
	}
	return nil
}
