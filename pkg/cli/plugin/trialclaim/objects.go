// Package trialclaim finds and deletes the claim and the PersistentVolume of a trial copy. It does not decide whether a volume
// is such a copy, and does not remove the volume: the storage host does both.
package trialclaim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Cluster has the objects of one installation.
type Cluster struct {
	Client kubectl.Caller
	Driver string
}

// Objects holds what Kubernetes has of a volume. Each can be nil, and there is no Claim without a Volume.
type Objects struct {
	Claim  *kubectl.Claim
	Volume *kubectl.Volume
}

func claimOf(pv kubectl.Volume) volume.Owner {
	return volume.Owner{Namespace: pv.Spec.ClaimRef.Namespace, Claim: pv.Spec.ClaimRef.Name}
}

// onlyVolume returns the driver's PersistentVolume that matches, or nil. It refuses several, with the given advice.
func (c Cluster) onlyVolume(ctx context.Context, advice string, matches func(kubectl.Volume) bool) (found *kubectl.Volume, _ error) {
	all, err := kubectl.List[kubectl.Volume](ctx, c.Client, "")
	var names []string
	for _, pv := range all {
		if pv.Spec.CSI.Driver == c.Driver && matches(pv) {
			found, names = &pv, append(names, "pv/"+pv.Name)
		}
	}
	if len(names) > 1 {
		return nil, fmt.Errorf("several PersistentVolumes match (%s): %s", strings.Join(names, ", "), advice)
	}
	return found, err
}

// FormerVolume returns the ID of the volume whose PersistentVolume names a claim that does not exist, or "".
func (c Cluster) FormerVolume(ctx context.Context, claim volume.Owner) (string, error) {
	pv, err := c.onlyVolume(ctx, "name one of them", func(pv kubectl.Volume) bool { return claimOf(pv) == claim })
	if pv == nil {
		return "", err
	}
	return pv.Spec.CSI.VolumeHandle, nil
}

// Find returns the objects of the volume with an ID. It fails while a pod names the claim, because that pod would block the
// claim's deletion, or never start.
func (c Cluster) Find(ctx context.Context, id string) (o Objects, err error) {
	o.Volume, err = c.onlyVolume(ctx, "delete those that you have added", func(pv kubectl.Volume) bool { return pv.Spec.CSI.VolumeHandle == id })
	if o.Volume == nil || claimOf(*o.Volume).Claim == "" {
		return o, err
	}
	name := claimOf(*o.Volume)
	claim, err := kubectl.Get[kubectl.Claim](ctx, c.Client, name.Namespace, name.Claim)
	switch {
	case err != nil:
		return o, err
	case claim != nil && !o.Volume.IsReservedFor(*claim): // a later claim has only the same name
		return o, nil
	case claim != nil && claim.Spec.VolumeName == "":
		return o, fmt.Errorf("claim %s is about to bind to volume %s: wait until it is bound, or delete it", name, id)
	case claim != nil && claim.Spec.VolumeName != o.Volume.Name:
		return o, nil
	}
	o.Claim = claim
	return o, c.checkNoPods(ctx, name)
}

func (c Cluster) checkNoPods(ctx context.Context, claim volume.Owner) error {
	pods, err := kubectl.List[kubectl.Pod](ctx, c.Client, claim.Namespace)
	if at := slices.IndexFunc(pods, func(p kubectl.Pod) bool { return p.Uses(claim.Claim) }); at >= 0 {
		return fmt.Errorf("pod %s/%s still names claim %s: delete the pod or its workload first", claim.Namespace, pods[at].Name, claim.Claim)
	}
	return err
}

// CheckOwner fails if a user has given the copy to another claim than the one for which it was restored.
func (o Objects) CheckOwner(restoredFor volume.Owner) error {
	if o.Volume == nil {
		return nil
	}
	if claim := claimOf(*o.Volume); claim.Claim != "" && !claim.HasClaimOf(restoredFor) {
		return fmt.Errorf("volume %s is no longer a trial copy, because it was restored for %s and now belongs to claim %s", o.Volume.Spec.CSI.VolumeHandle, restoredFor, claim)
	}
	return nil
}

// Names returns the objects as kubectl names them.
func (o Objects) Names() (names []string) {
	if o.Claim != nil {
		names = append(names, "persistentvolumeclaim/"+o.Claim.Name)
	}
	if o.Volume != nil {
		names = append(names, "persistentvolume/"+o.Volume.Name)
	}
	return names
}

// IsSame reports whether both have the same objects.
func (o Objects) IsSame(other Objects) bool { return o.uids() == other.uids() }

func (o Objects) uids() (uids [2]string) {
	if o.Claim != nil {
		uids[0] = o.Claim.UID
	}
	if o.Volume != nil {
		uids[1] = o.Volume.UID
	}
	return uids
}
