package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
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
	var namespace struct{ Metadata objectMeta }
	err := c.API.Get(ctx, "/api/v1/namespaces/kube-system", &namespace)
	if err == nil && namespace.Metadata.UID == "" {
		err = errors.New("it has no UID")
	}
	return namespace.Metadata.UID, readError("the namespace kube-system", err)
}

// Claim returns the zero value if the claim does not exist or is being deleted.
func (c Cluster) Claim(ctx context.Context, o volume.Owner) (Claim, error) {
	if !objectName.MatchString(o.Namespace) || !objectName.MatchString(o.Claim) {
		return Claim{}, nil
	}
	var pvc claimObject
	err := c.API.Get(ctx, "/api/v1/namespaces/"+o.Namespace+"/persistentvolumeclaims/"+o.Claim, &pvc)
	if err != nil || pvc.Metadata.DeletionTimestamp != "" {
		return Claim{}, readError("claim "+o.String(), ignoreStatus(err, http.StatusNotFound))
	}
	pvc.Metadata.Namespace, pvc.Metadata.Name = o.Namespace, o.Claim
	return pvc.claim(c.Driver), nil
}

// PV returns the zero value unless the driver has a PersistentVolume with that name.
func (c Cluster) PV(ctx context.Context, name string) (PV, error) {
	if !objectName.MatchString(name) {
		return PV{}, nil
	}
	var pv storageObject
	if err := c.API.Get(ctx, volumesPath+name, &pv); err != nil || pv.Spec.CSI.Driver != c.Driver {
		return PV{}, readError("PersistentVolume "+name, ignoreStatus(err, http.StatusNotFound))
	}
	found := PV{Name: name, VolumeID: pv.Spec.CSI.VolumeHandle, IsRetained: pv.Status.Phase == "Released" && pv.Spec.PersistentVolumeReclaimPolicy == "Retain"}
	if claim := pv.Spec.ClaimRef; pv.Status.Phase == "Bound" {
		found.Claim = volume.Owner{Namespace: claim.Namespace, Claim: claim.Name}.String()
	}
	return found, nil
}

// PVNames returns the names of the driver's PersistentVolumes by volume ID.
func (c Cluster) PVNames(ctx context.Context) (map[string][]string, error) {
	list, _, err := listAll[storageObject](ctx, c.API, strings.TrimSuffix(volumesPath, "/"), "")
	names := map[string][]string{}
	for _, pv := range list {
		if id := pv.Spec.CSI.VolumeHandle; pv.Spec.CSI.Driver == c.Driver {
			names[id] = append(names[id], pv.Metadata.Name)
		}
	}
	return names, readError("the PersistentVolumes", err)
}

// RecordEvent creates an event on a claim, once for each reason and message.
func (c Cluster) RecordEvent(ctx context.Context, claim Claim, reason, message string) error {
	e := NewEvent(c.Driver, claim.Reference, message, reason, message, time.Now())
	return ignoreStatus(c.API.Create(ctx, "/api/v1/namespaces/"+claim.Namespace+"/events", e, nil), http.StatusConflict)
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
