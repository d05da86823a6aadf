package kube

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/tarn-csi/tarn/pkg/volume"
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

// storedMeta is the metadata of an object in the API server.
type storedMeta struct {
	objectMeta
	Version     string            `json:"resourceVersion,omitempty"`
	Created     time.Time         `json:"creationTimestamp,omitzero"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type lease struct {
	Metadata storedMeta `json:"metadata"`
}

func (l lease) placement() Placement {
	m := l.Metadata
	p := Placement{Name: m.Annotations[volumeKey], Pool: m.Annotations[poolKey], Created: m.Created, UID: m.UID, Version: m.Version}
	if since, err := time.Parse(time.RFC3339, strings.TrimPrefix(m.Annotations[callKey], refusedPrefix)); err == nil {
		p.Refused = since
	}
	return p
}

// leases returns the path of the Leases in the account's namespace.
func (c *Client) leases() string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + c.account.Namespace + "/leases"
}

// LeaseName returns the name of the Lease for the component of a volume ID. It must never change,
// because routers of two versions run at once during an upgrade.
func LeaseName(driver, component string) string {
	sum := sha256.Sum256([]byte(driver + "/" + component))
	return fmt.Sprintf("tarn-volume-%x", sum[:16])
}

func (s Placements) path(component string) string {
	return s.API.leases() + "/" + LeaseName(s.Driver, component)
}

// Create records a placement. It returns false if the name already has one.
func (s Placements) Create(ctx context.Context, name, pool string) (Placement, bool, error) {
	var l lease
	call := uuid.New().String()
	err := s.API.Create(ctx, s.API.leases(), map[string]any{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": storedMeta{
		objectMeta:  objectMeta{Name: LeaseName(s.Driver, volume.NameComponent(name))},
		Labels:      map[string]string{placementLabel: s.Driver},
		Annotations: map[string]string{volumeKey: name, poolKey: pool, callKey: call},
	}}, &l)
	// The Lease can exist although the response was lost. A repeated request then gets a conflict.
	if err != nil && s.API.Get(ctx, s.path(volume.NameComponent(name)), &l) == nil && l.Metadata.Annotations[callKey] == call {
		err = nil
	}
	return l.placement(), err == nil, ignoreStatus(err, http.StatusConflict)
}

// SetRefused replaces Refused, and returns the new placement. A zero time always changes the version.
// It returns false if the placement has changed or is gone.
func (s Placements) SetRefused(ctx context.Context, p Placement, since time.Time) (Placement, bool, error) {
	// The API server keeps the version if a patch changes nothing, so the value must be new.
	call := uuid.New().String()
	if !since.IsZero() {
		call = refusedPrefix + since.UTC().Format(time.RFC3339)
	}
	var l lease
	err := s.API.Patch(ctx, s.path(volume.NameComponent(p.Name)), lease{storedMeta{Version: p.Version, Annotations: map[string]string{callKey: call}}}, &l)
	return l.placement(), err == nil, ignoreStatus(err, http.StatusConflict, http.StatusNotFound)
}

// Find returns the placement for the component of a volume ID, or false.
func (s Placements) Find(ctx context.Context, component string) (Placement, bool, error) {
	var l lease
	err := s.API.Get(ctx, s.path(component), &l)
	return l.placement(), err == nil, ignoreStatus(err, http.StatusNotFound)
}

// Delete removes a placement. It returns false if the placement has changed or is gone.
func (s Placements) Delete(ctx context.Context, p Placement) (bool, error) {
	options := map[string]any{"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": map[string]string{"uid": p.UID, "resourceVersion": p.Version}}
	err := s.API.do(ctx, http.MethodDelete, s.path(volume.NameComponent(p.Name)), "application/json", options, nil)
	return err == nil, ignoreStatus(err, http.StatusConflict, http.StatusNotFound)
}

// List returns all placements of the driver.
func (s Placements) List(ctx context.Context) (all []Placement, err error) {
	list, _, err := listAll[lease](ctx, s.API, s.API.leases(), placementLabel+"="+s.Driver)
	for _, l := range list {
		all = append(all, l.placement())
	}
	return all, err
}

// Provisioned returns the pool and the creation time of the driver's PersistentVolume with a name, or false.
// external-provisioner uses that name in CreateVolume.
func (s Placements) Provisioned(ctx context.Context, name string) (Placement, bool, error) {
	if !volume.ValidSubdomain(name) {
		return Placement{}, false, nil
	}
	var pv struct {
		Metadata storedMeta
		Spec     struct {
			CSI struct{ Driver, VolumeHandle string }
		}
	}
	err := s.API.Get(ctx, volumesPath+name, &pv)
	pool, component, _ := strings.Cut(pv.Spec.CSI.VolumeHandle, "/")
	found := err == nil && pv.Spec.CSI.Driver == s.Driver && component == volume.NameComponent(name)
	return Placement{Name: name, Pool: pool, Created: pv.Metadata.Created}, found, ignoreStatus(err, http.StatusNotFound)
}

func ignoreStatus(err error, expected ...int) error {
	if slices.Contains(expected, StatusCode(err)) {
		return nil
	}
	return err
}
