package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	annotation = "tarn-csi.github.io/import"
	retain     = "Retain"
)

// journal is the state of an import. It is on PersistentVolumes, because a tenant can change a claim but not those.
// The old driver's has the valid copy. Tarn's has another, for the case that someone deletes released volumes.
type journal struct {
	// Action is the last one that has begun, and IsDone is true once it has ended.
	Action Action `json:"action"`
	IsDone bool   `json:"done,omitempty"`
	// Command is a random ID of the last command. An earlier one that still runs stops when it finds another ID.
	Command string `json:"command"`

	Driver    string            `json:"driver"`
	Class     string            `json:"class"`
	OldVolume string            `json:"oldVolume"`
	OldClass  string            `json:"oldClass"`
	Request   importing.Request `json:"request"`

	// KeepsSources is false if version 0.5.0 has worked on the import, and so has dropped the claim's sources and selector.
	KeepsSources bool `json:"keepsSources,omitempty"`

	// Policy is the reclaim policy to restore. Capacity and Claim come from the last time that the claim was bound.
	Policy   string     `json:"policy"`
	Capacity string     `json:"capacity"`
	Claim    savedClaim `json:"claim"`
}

// readJournal returns the zero value if none of the volumes has a journal.
func readJournal(volumes ...*kubectl.Volume) (stored journal, _ error) {
	if pv := cmp.Or(volumes...); pv != nil && pv.Annotations[annotation] != "" {
		if err := json.Unmarshal([]byte(pv.Annotations[annotation]), &stored); err != nil || results[stored.Action] == "" {
			return journal{}, errors.Join(fmt.Errorf("the annotation %s of %s is invalid, or from a newer plugin", annotation, pv.Name), err)
		}
	}
	return stored, nil
}

func (s journal) isUnderWay() bool { return (s.Action == Import || s.Action == Undo) && !s.IsDone }

func (s journal) annotations() (kubectl.Fields, error) {
	text, err := json.Marshal(s)
	return kubectl.Fields{annotation: string(text)}, err
}

func (j *job) name() volume.Owner { return j.journal.Request.Claim }

// read fetches the objects, and fails if another command has taken over.
//
// The journal comes last. A command that takes over writes the journal first, and then changes the other objects. So a
// change that is conditional on the versions from this reading fails, unless it precedes that command's work.
func (j *job) read(ctx context.Context) error {
	claim, claimErr := kubectl.Get[kubectl.Claim](ctx, j.Kube, j.name().Namespace, j.name().Claim, kubectl.WithManagers)
	ours, oursErr := kubectl.Get[kubectl.Volume](ctx, j.Kube, "", j.journal.Request.Source.VolumeName())
	theirs, theirsErr := kubectl.Get[kubectl.Volume](ctx, j.Kube, "", j.journal.OldVolume)
	stored, err := readJournal(theirs, ours)
	if err := cmp.Or(claimErr, oursErr, theirsErr, err); err != nil {
		return err
	}
	hasOtherJournal := stored.Command != j.journal.Command || stored.IsDone != j.journal.IsDone
	isOldRecreated := theirs != nil && (j.theirs == nil || theirs.UID != j.theirs.UID)
	areBothGone := theirs == nil && ours == nil
	if hasOtherJournal || isOldRecreated || areBothGone {
		return errors.New("another command has changed this import")
	}
	j.claim, j.ours, j.theirs = claim, ours, theirs
	return nil
}

// store writes a journal and a reclaim policy to a volume, if that exists.
func (j *job) store(ctx context.Context, pv *kubectl.Volume, next journal, policy string) error {
	annotations, err := next.annotations()
	if pv == nil || err != nil {
		return err
	}
	if err = j.patch(ctx, pv, annotations, kubectl.Fields{"persistentVolumeReclaimPolicy": policy}); err == nil && pv == cmp.Or(j.theirs, j.ours) {
		j.journal = next
	}
	return err
}

func (j *job) patch(ctx context.Context, pv *kubectl.Volume, annotations, spec kubectl.Fields) error {
	_, err := kubectl.Patch[kubectl.Volume](ctx, j.Kube, pv.Meta, kubectl.Fields{"annotations": annotations}, spec)
	return err
}

// ends returns the volume that the claim leaves, and the one that it gets.
func (j *job) ends() (from, to *kubectl.Volume) {
	if j.Action == Undo {
		return j.ours, j.theirs
	}
	return j.theirs, j.ours
}

// nextClass returns the class that the claim gets.
func (j *job) nextClass() string {
	if _, to := j.ends(); to != nil {
		return to.Spec.StorageClassName
	}
	return j.journal.Class
}

// nextVolume returns the name of the PersistentVolume that the claim gets.
func (j *job) nextVolume() string {
	if _, to := j.ends(); to != nil {
		return to.Name
	}
	return j.journal.Request.Source.VolumeName()
}

// isBoundTo needs both references, because a tenant can set a claim's volumeName to any name.
func (j *job) isBoundTo(pv *kubectl.Volume) bool {
	return pv != nil && j.claim != nil && j.claim.Spec.VolumeName == pv.Name && pv.IsReservedFor(*j.claim)
}

// boundVolume returns nil unless the claim is bound to one of the two volumes.
func (j *job) boundVolume() *kubectl.Volume {
	for _, pv := range []*kubectl.Volume{j.theirs, j.ours} {
		if j.isBoundTo(pv) {
			return pv
		}
	}
	return nil
}
