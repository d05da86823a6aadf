package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

func (j *job) checkFinish(ctx context.Context) error {
	isOldBound := j.theirs != nil && j.theirs.Status.Phase == "Bound" && j.theirs.Spec.ClaimRef.UID != ""
	if isOldBound && !j.isBoundTo(j.ours) {
		return fmt.Errorf("the old PersistentVolume %s is bound again", j.theirs.Name)
	}
	switch err := j.checkOnHost(ctx, importing.Locate); {
	case err != nil, j.journal.Action == Finish:
		return err
	case j.isAtOldParent():
		return errors.New("the dataset is below its old parent again: repeat the import")
	case j.theirs == nil: // the remedy for a wrong class is an undo, which needs that volume
		return nil
	}
	return cmp.Or(j.checkClaimHasData(), j.checkClassOfClaim())
}

// beginFinish ends the undo before anything is removed that it needs.
func (j *job) beginFinish(ctx context.Context) error {
	if err := j.read(ctx); err != nil {
		return err
	}
	next := j.journal
	next.Action, next.IsDone, next.Command = Finish, false, rand.Text()
	if err := j.store(ctx, j.theirs, next, retain); err != nil || j.ours == nil {
		return err
	}
	return j.store(ctx, j.ours, next, j.ours.Spec.ReclaimPolicy)
}

func (j *job) endFinish(ctx context.Context) error {
	if err := j.read(ctx); err != nil {
		return err
	}
	if err := j.deleteVolume(ctx, j.theirs); err != nil || j.ours == nil {
		return err
	}
	return j.patch(ctx, j.ours, kubectl.Fields{annotation: nil}, nil)
}
