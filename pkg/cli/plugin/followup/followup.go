// Package followup compares the claims that a restore has selected with their backups. It changes nothing.
package followup

import (
	"context"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxRoundingBytes is how much a PersistentVolume can exceed its claim's request because a disk consists of whole blocks.
const maxRoundingBytes = 1 << 20

// Backup has the fields of `tarn backup list --json` that the comparison needs.
type Backup struct {
	Volume, CurrentVolume, UUID string
	Owner                       volume.Owner
	SizeBytes                   int64
}

func (b Backup) isOf(c Claim) bool { return b.Volume == c.ID || b.CurrentVolume == c.ID }

// Claim is a bound claim. Its Owner includes the name of its PersistentVolume.
type Claim struct {
	volume.Owner
	ID string
	// SizeBytes is the size that Kubernetes has recorded. It completes an unfinished expansion by itself.
	SizeBytes int64
}

// ListClaims returns the claims that are bound to a driver, in a namespace or else in all.
func ListClaims(ctx context.Context, c kubectl.Caller, driver, namespace string) (list []Claim, _ error) {
	claims, err := kubectl.List[kubectl.Claim](ctx, c, namespace, fmt.Sprint("--all-namespaces=", namespace == ""))
	if err != nil || len(claims) == 0 {
		return nil, err
	}
	volumes, err := kubectl.List[kubectl.Volume](ctx, c, "")
	byName := map[string]kubectl.Volume{}
	for _, pv := range volumes {
		byName[pv.Name] = pv
	}
	for _, claim := range claims {
		if pv := byName[claim.Spec.VolumeName]; pv.Spec.CSI.Driver == driver && pv.IsReservedFor(claim) {
			list = append(list, Claim{volume.Owner{Namespace: claim.Namespace, Claim: claim.Name, Volume: pv.Name}, pv.Spec.CSI.VolumeHandle, sizeOf(claim, pv)})
		}
	}
	return list, err
}

// sizeOf prefers the request that has led to the capacity, because the volume's snapshots report it as their size.
// It returns 0 for a PersistentVolume without a valid capacity, which the API server does not accept.
func sizeOf(claim kubectl.Claim, pv kubectl.Volume) int64 {
	capacity, err := kubectl.QuantityBytes(pv.Spec.Capacity.Storage)
	if err != nil {
		return 0
	}
	request, err := kubectl.QuantityBytes(claim.Spec.Resources.Requests["storage"])
	if isRounded := err == nil && request <= capacity && capacity-request < maxRoundingBytes; isRounded {
		return request
	}
	return capacity
}

// IsNamed reports whether an argument of the restore selects the claim.
func (c Claim) IsNamed(argument string, backups []Backup) bool {
	return slices.Contains([]string{c.Namespace + "/" + c.Claim, c.Volume, c.ID}, argument) ||
		slices.ContainsFunc(backups, func(b Backup) bool { return b.UUID == argument && b.isOf(c) })
}

// Lack returns "" if the claim's volume has a backup, and otherwise a sentence that names the claim.
func (c Claim) Lack(backups []Backup) string {
	switch name := c.Namespace + "/" + c.Claim; {
	case slices.ContainsFunc(backups, func(b Backup) bool { return b.isOf(c) }):
		return ""
	case slices.ContainsFunc(backups, func(b Backup) bool { return b.Owner.HasClaimOf(c.Owner) }):
		return fmt.Sprintf("claim %s has no backup of its volume %s, but only of an earlier one", name, c.ID)
	default:
		return fmt.Sprintf("claim %s has no backup", name)
	}
}

// HasGrown reports whether a backup of the claim's volume is smaller than the claim.
func (c Claim) HasGrown(backups []Backup) bool {
	return slices.ContainsFunc(backups, func(b Backup) bool { return b.isOf(c) && b.SizeBytes < c.SizeBytes })
}
