package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (m *manifest) reservedFor() volume.Owner {
	return volume.Owner{Namespace: m.Spec.ClaimRef.Namespace, Claim: m.Spec.ClaimRef.Name}
}

func (m *manifest) capacity() string { return fmt.Sprint(m.Spec.Capacity["storage"]) }

func (m *manifest) bindingRule() string {
	return help.BindingRule(m.reservedFor().String(), m.capacity(), m.Spec.VolumeMode, m.Spec.AccessModes)
}

// isWaiting reports whether a claim is absent, or has no volume yet.
func isWaiting(claim *kubectl.Claim) bool {
	if claim == nil {
		return true
	}
	return claim.Spec.VolumeName == "" && !claim.IsDeleted()
}

// reservations returns the unbound PersistentVolumes that are reserved for the name of a claim.
func (p *Plan) reservations(ctx context.Context, claim volume.Owner) ([]kubectl.Volume, error) {
	if !p.hasListed {
		var err error
		if p.volumes, err = kubectl.List[kubectl.Volume](ctx, p.Client, ""); err != nil {
			return nil, err
		}
		p.hasListed = true
	}
	return slices.DeleteFunc(slices.Clone(p.volumes), func(pv kubectl.Volume) bool {
		ref := pv.Spec.ClaimRef
		isAvailable := !pv.IsDeleted() && ref.UID == ""
		namesClaim := ref.Namespace == claim.Namespace && ref.Name == claim.Claim
		return !isAvailable || !namesClaim
	}), nil
}

func reservedError(pv kubectl.Volume, claim volume.Owner) error {
	return fmt.Errorf("the PersistentVolume %s is already reserved for claim %s, which could bind to either volume: "+
		"keep that volume, or delete its PersistentVolume and repeat the command", pv.Name, claim)
}

// checkReservations fails if another volume waits for the claim.
func (p *Plan) checkReservations(ctx context.Context, w Wish) error {
	reserved, err := p.reservations(ctx, w.Claim)
	for _, pv := range reserved {
		if !p.isResultOf(w, pv) {
			return reservedError(pv, w.Claim)
		}
	}
	return err
}

// createVolume creates a PersistentVolume for a claim that is absent or has no volume yet.
func (p *Plan) createVolume(ctx context.Context, m *manifest, claim *kubectl.Claim, exists bool, out io.Writer) error {
	name := m.reservedFor()
	reserved, err := p.reservations(ctx, name)
	if err != nil {
		return err
	}
	if other := slices.IndexFunc(reserved, func(pv kubectl.Volume) bool { return pv.Name != m.Metadata.Name }); other >= 0 {
		return reservedError(reserved[other], name)
	}
	if claim != nil {
		if err := checkFit(*claim, m); err != nil {
			return fmt.Errorf("claim %s cannot bind to volume %s: %w\ndelete the claim, correct its manifest, and repeat the command", name, m.Spec.CSI.Handle, err)
		}
	}
	if err := p.createObject(ctx, m, exists, out); err != nil {
		return err
	}
	if claim == nil {
		p.Note(m.bindingRule())
	}
	return nil
}

// checkFit follows FindMatchingVolume of Kubernetes, which ignores the class and the selector for a reserved volume.
func checkFit(claim kubectl.Claim, pv *manifest) error {
	request, mode := claim.Spec.Resources.Requests["storage"], cmp.Or(claim.Spec.VolumeMode, "Filesystem")
	requestBytes, requestErr := kubectl.QuantityBytes(request)
	capacityBytes, capacityErr := kubectl.QuantityBytes(pv.capacity())
	if err := errors.Join(requestErr, capacityErr); err != nil {
		return err
	}
	lacksAccessMode := slices.ContainsFunc(claim.Spec.AccessModes, func(mode string) bool { return !slices.Contains(pv.Spec.AccessModes, mode) })
	switch {
	case requestBytes > capacityBytes:
		return fmt.Errorf("it requests %s, but the volume has %s", request, pv.capacity())
	case lacksAccessMode:
		return fmt.Errorf("it requests the access modes %v, but the volume has %v", claim.Spec.AccessModes, pv.Spec.AccessModes)
	case mode != pv.Spec.VolumeMode:
		return fmt.Errorf("it requests the volume mode %s, but the volume has %s", mode, pv.Spec.VolumeMode)
	case claim.Spec.AttributesClass != "":
		return fmt.Errorf("it requests the VolumeAttributesClass %s, which can only be set after the claim is bound", claim.Spec.AttributesClass)
	}
	return nil
}
