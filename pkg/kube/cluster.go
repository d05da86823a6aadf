package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The reasons of the events of a rebind.
const (
	ReasonRebound       = "Rebound"
	ReasonEarlierVolume = "EarlierVolume"
	ReasonNextClaim     = "NextClaim"
)

// Cluster reads the objects that a rebind or the choice of a pool depends on. It caches nothing.
type Cluster struct {
	API    *Client
	Driver string
}

// PV is the part of one of the driver's PersistentVolumes that a rebind needs.
type PV struct {
	Name, VolumeID string
	// IsRetained is true if its claim is gone, and Kubernetes will not delete it.
	IsRetained bool
	// Claim is NAMESPACE/NAME while the PersistentVolume is bound.
	Claim string
}

// ID returns the UID of the namespace kube-system, which lasts as long as the cluster.
func (c Cluster) ID(ctx context.Context) (string, error) {
	namespace, err := c.API.Core.Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err == nil && namespace.UID == "" {
		err = errors.New("it has no UID")
	}
	return string(namespace.UID), readError("the namespace kube-system", err)
}

// Claim returns the zero value if the claim does not exist or is being deleted.
func (c Cluster) Claim(ctx context.Context, o volume.Owner) (Claim, error) {
	if !objectName.MatchString(o.Namespace) || !objectName.MatchString(o.Claim) {
		return Claim{}, nil
	}
	pvc, err := c.API.Core.PersistentVolumeClaims(o.Namespace).Get(ctx, o.Claim, metav1.GetOptions{})
	if err != nil || pvc.DeletionTimestamp != nil {
		return Claim{}, readError("claim "+o.String(), IgnoreStatus(err, http.StatusNotFound))
	}
	return claimFrom(pvc, c.Driver), nil
}

// PV returns the zero value unless the driver has a PersistentVolume with that name.
func (c Cluster) PV(ctx context.Context, name string) (PV, error) {
	if !objectName.MatchString(name) {
		return PV{}, nil
	}
	pv, err := c.API.Core.PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil || VolumeID(pv, c.Driver) == "" {
		return PV{}, readError("PersistentVolume "+name, IgnoreStatus(err, http.StatusNotFound))
	}
	isRetained := pv.Status.Phase == corev1.VolumeReleased && pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
	found := PV{Name: name, VolumeID: VolumeID(pv, c.Driver), IsRetained: isRetained}
	if pv.Status.Phase == corev1.VolumeBound {
		found.Claim = ClaimName(pv)
	}
	return found, nil
}

// PVNames returns the names of the driver's PersistentVolumes by volume ID.
func (c Cluster) PVNames(ctx context.Context) (map[string][]string, error) {
	list, err := c.API.volumes(ctx, c.Driver)
	names := map[string][]string{}
	for _, pv := range list {
		id := VolumeID(pv, c.Driver)
		names[id] = append(names[id], pv.Name)
	}
	return names, readError("the PersistentVolumes", err)
}

// RecordEvent creates an event on a claim, once for each reason and message.
func (c Cluster) RecordEvent(ctx context.Context, claim Claim, reason, message string) error {
	return c.RecordEventOn(ctx, claim.Reference, reason, message)
}

// RecordEventOn is like RecordEvent for any object.
func (c Cluster) RecordEventOn(ctx context.Context, about Reference, reason, message string) error {
	e := NewEvent(c.Driver, about, message, reason, message, time.Now())
	_, err := c.API.Core.Events(e.Namespace).Create(ctx, e, metav1.CreateOptions{})
	return IgnoreStatus(err, http.StatusConflict)
}

func readError(what string, err error) error {
	if StatusCode(err) == http.StatusForbidden {
		err = fmt.Errorf("%w: apply Tarn's chart or manifests again", err)
	}
	if err != nil {
		return fault.New(fault.Unavailable, "cannot read %s: %w", what, err)
	}
	return nil
}
