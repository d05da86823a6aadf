package kube

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"time"
	"uuid"

	"github.com/tarn-csi/tarn/pkg/volume"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
)

// The label of a placement's Lease has the driver's name. The other keys are annotations.
const (
	placementLabel = "tarn-csi.github.io/placement"
	volumeKey      = "tarn-csi.github.io/volume"
	poolKey        = "tarn-csi.github.io/pool"
	callKey        = "tarn-csi.github.io/call"
)

// refusedPrefix precedes Placement.Refused in the annotation callKey. A router of any version overwrites that
// annotation before it sends a request.
const refusedPrefix = "refused since "

// Placement is a router's choice of the pool for a new volume.
type Placement struct {
	// Name is the name in CreateVolume.
	Name, Pool string
	Created    time.Time
	// Refused is the time since which the pool has refused every request. It is zero while a request is unanswered.
	Refused time.Time
	// UID and Version identify the state of the Lease.
	UID, Version string
}

// Placements stores each Placement in a Lease in the account's namespace.
type Placements struct {
	API    *Client
	Driver string
}

func placementOf(l *coordinationv1.Lease) Placement {
	p := Placement{Name: l.Annotations[volumeKey], Pool: l.Annotations[poolKey], Created: l.CreationTimestamp.Time, UID: string(l.UID), Version: l.ResourceVersion}
	if since, err := time.Parse(time.RFC3339, strings.TrimPrefix(l.Annotations[callKey], refusedPrefix)); err == nil {
		p.Refused = since
	}
	return p
}

func (c *Client) leases() coordination.LeaseInterface { return c.Coordination.Leases(c.Namespace) }

// LeaseName returns the name of the Lease for the component of a volume ID. It must never change,
// because routers of two versions run at once during an upgrade.
func LeaseName(driver, component string) string {
	sum := sha256.Sum256([]byte(driver + "/" + component))
	return fmt.Sprintf("tarn-volume-%x", sum[:16])
}

func (s Placements) leaseOf(name string) string {
	return LeaseName(s.Driver, volume.NameComponent(name))
}

// Create records a placement. It returns false if the name already has one.
func (s Placements) Create(ctx context.Context, name, pool string) (Placement, bool, error) {
	call := uuid.New().String()
	l, err := s.API.leases().Create(ctx, &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{
		Name:        s.leaseOf(name),
		Labels:      map[string]string{placementLabel: s.Driver},
		Annotations: map[string]string{volumeKey: name, poolKey: pool, callKey: call},
	}}, metav1.CreateOptions{})
	if err != nil { // the Lease can exist although the response was lost, and a repeated request then gets a conflict
		if l, _ = s.API.leases().Get(ctx, s.leaseOf(name), metav1.GetOptions{}); l.Annotations[callKey] == call {
			err = nil
		}
	}
	return placementOf(l), err == nil, IgnoreStatus(err, http.StatusConflict)
}

// SetRefused replaces Refused, and returns the new placement. A zero time always changes the version.
// It returns false if the placement has changed or is gone.
func (s Placements) SetRefused(ctx context.Context, p Placement, since time.Time) (Placement, bool, error) {
	// The API server keeps the version if a patch changes nothing, so the value must be new.
	call := uuid.New().String()
	if !since.IsZero() {
		call = refusedPrefix + since.UTC().Format(time.RFC3339)
	}
	l, err := merge(ctx, s.API.leases(), s.leaseOf(p.Name), map[string]any{"metadata": metav1.ObjectMeta{ResourceVersion: p.Version, Annotations: map[string]string{callKey: call}}})
	return placementOf(l), err == nil, IgnoreStatus(err, http.StatusConflict, http.StatusNotFound)
}

// Find returns the placement for the component of a volume ID, or false.
func (s Placements) Find(ctx context.Context, component string) (Placement, bool, error) {
	l, err := s.API.leases().Get(ctx, LeaseName(s.Driver, component), metav1.GetOptions{})
	return placementOf(l), err == nil, IgnoreStatus(err, http.StatusNotFound)
}

// Delete removes a placement. It returns false if the placement has changed or is gone.
func (s Placements) Delete(ctx context.Context, p Placement) (bool, error) {
	unchanged := &metav1.Preconditions{UID: new(types.UID(p.UID)), ResourceVersion: &p.Version}
	err := s.API.leases().Delete(ctx, s.leaseOf(p.Name), metav1.DeleteOptions{Preconditions: unchanged})
	return err == nil, IgnoreStatus(err, http.StatusConflict, http.StatusNotFound)
}

// List returns all placements of the driver.
func (s Placements) List(ctx context.Context) (all []Placement, err error) {
	list, _, err := ListAll[*coordinationv1.Lease](ctx, s.API.leases().List, metav1.ListOptions{LabelSelector: placementLabel + "=" + s.Driver})
	for _, l := range list {
		all = append(all, placementOf(l))
	}
	return all, err
}

// Provisioned returns the pool and the creation time of the driver's PersistentVolume with a name, or false.
// external-provisioner uses that name in CreateVolume.
func (s Placements) Provisioned(ctx context.Context, name string) (Placement, bool, error) {
	if !volume.ValidSubdomain(name) {
		return Placement{}, false, nil
	}
	pv, err := s.API.Core.PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	pool, component, _ := strings.Cut(VolumeID(pv, s.Driver), "/")
	return Placement{Name: name, Pool: pool, Created: pv.CreationTimestamp.Time}, component == volume.NameComponent(name), IgnoreStatus(err, http.StatusNotFound)
}
