package kube

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/report"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// claimPollInterval and claimsPerPass limit the requests of a ClaimTracker to five per second.
	claimPollInterval = 5 * time.Second
	claimsPerPass     = 25
	// A volume's claim is read again after claimInterval. The shorter interval applies to a
	// temporary claim, and after an error.
	claimInterval      = time.Hour
	shortClaimInterval = 30 * time.Second
)

// boundVolume is the state of a PersistentVolume in the cluster.
type boundVolume struct {
	Reference
	// claim is the zero value unless the PersistentVolume is bound.
	claim Reference
}

// readVolume returns the PersistentVolume of a volume. The second result is false if no
// PersistentVolume has the recorded name, or if it belongs to another volume.
func readVolume(ctx context.Context, api *Client, driver string, v report.Entry) (boundVolume, bool, error) {
	name := v.Owner.Volume
	if name == "" {
		_, name, _ = strings.Cut(v.ID, "/") // the provisioner uses the PersistentVolume's name
	}
	if !objectName.MatchString(name) {
		return boundVolume{}, false, nil
	}
	pv, err := api.Core.PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil || VolumeID(pv, driver) != v.ID {
		return boundVolume{}, false, IgnoreStatus(err, http.StatusNotFound)
	}
	found := boundVolume{Reference: Reference{APIVersion: "v1", Kind: "PersistentVolume", Name: name, UID: string(pv.UID)}}
	if claim := pv.Spec.ClaimRef; pv.Status.Phase == corev1.VolumeBound && claim != nil && objectName.MatchString(claim.Name) && objectName.MatchString(claim.Namespace) {
		found.claim = Reference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: string(claim.UID)}
	}
	return found, true, nil
}

// ClaimRecords reads and changes the claims that the controller has recorded.
type ClaimRecords interface {
	Last() report.Reconcile
	RecordClaim(ctx context.Context, b report.Binding) error
}

// ClaimTracker keeps the claim that is recorded on each volume up to date. A volume populator or
// a backup tool creates a volume for a temporary claim, and later binds its PersistentVolume to
// the real claim. No CSI call shows that change.
type ClaimTracker struct {
	Driver  string
	API     *Client
	Volumes ClaimRecords
	Log     logrus.FieldLogger

	checks map[string]claimCheck // by UUID
	// resumeAt ends the pause after an error.
	resumeAt time.Time
	logOnce  op.LogOnce
}

// claimCheck says when to read a volume's claim again.
type claimCheck struct {
	due time.Time
	// nodes are the volume's publications at the last check. A change of the claim usually
	// comes with a change of these.
	nodes []string
}

// Run tracks the claims until ctx is done or the service account turns out to lack the permission.
func (t *ClaimTracker) Run(ctx context.Context) {
	op.Every(ctx, claimPollInterval, func() bool {
		limited, cancel := context.WithTimeout(ctx, passTimeout)
		defer cancel()
		return t.handleResult(ctx, t.runPass(limited, time.Now()))
	})
}

// handleResult logs the error of a pass, and returns false if the tracker should stop.
func (t *ClaimTracker) handleResult(ctx context.Context, err error) bool {
	if StatusCode(err) == http.StatusForbidden {
		t.Log.WithError(err).Warn("recorded claims are not updated: permission denied")
		return false
	}
	if ctx.Err() == nil && t.logOnce.IsNewError("claims", err) {
		t.Log.WithError(err).Warn("cannot update a recorded claim, will retry")
	}
	return true
}

// runPass checks the volumes that have waited the longest. It stops at the first error.
func (t *ClaimTracker) runPass(ctx context.Context, now time.Time) error {
	for _, v := range t.dueVolumes(now) {
		interval, err := t.check(ctx, v)
		t.checks[v.UUID] = claimCheck{now.Add(interval), v.PublishedTo}
		if err != nil {
			t.resumeAt = now.Add(shortClaimInterval)
			return err
		}
	}
	return nil
}

// dueVolumes returns at most claimsPerPass volumes, and forgets the volumes that are gone.
func (t *ClaimTracker) dueVolumes(now time.Time) []report.Entry {
	if now.Before(t.resumeAt) {
		return nil
	}
	var due []report.Entry
	checks := map[string]claimCheck{}
	for _, p := range t.Volumes.Last().Pools {
		for _, v := range p.Volumes {
			c := t.checks[v.UUID]
			if !slices.Equal(c.nodes, v.PublishedTo) {
				c.due = time.Time{}
			}
			if checks[v.UUID] = c; p.Err == nil && !v.Ephemeral && !now.Before(c.due) {
				due = append(due, v.Entry)
			}
		}
	}
	t.checks = checks
	slices.SortStableFunc(due, func(a, b report.Entry) int { return checks[a.UUID].due.Compare(checks[b.UUID].due) })
	return due[:min(len(due), claimsPerPass)]
}

// check records the current claim of a volume, and returns the time until the next check.
func (t *ClaimTracker) check(ctx context.Context, v report.Entry) (time.Duration, error) {
	b, err := ReadBinding(ctx, t.API, t.Driver, v)
	if err != nil {
		return shortClaimInterval, err
	}
	return t.record(ctx, v, b)
}

// ReadBinding returns the current claim of a volume. The field Claim is empty if no claim is bound.
func ReadBinding(ctx context.Context, api *Client, driver string, v report.Entry) (report.Binding, error) {
	pv, _, err := readVolume(ctx, api, driver, v)
	return report.Binding{VolumeID: v.ID, UUID: v.UUID, Namespace: pv.claim.Namespace, Claim: pv.claim.Name, PersistentVolume: pv.Name}, err
}

func (t *ClaimTracker) record(ctx context.Context, v report.Entry, b report.Binding) (_ time.Duration, err error) {
	if b.Claim != "" && (b.Claim != v.Owner.Claim || b.Namespace != v.Owner.Namespace) {
		err = t.Volumes.RecordClaim(ctx, b)
	}
	if err != nil || isTemporaryClaim(cmp.Or(b.Claim, v.Owner.Claim)) {
		return shortClaimInterval, err
	}
	return claimInterval, nil
}
