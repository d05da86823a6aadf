package kube

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// sendFinding sends the event for a finding. It does nothing if the cluster has no object to
// attach the event to.
func (t *Recorder) sendFinding(ctx context.Context, st *eventState, now time.Time) error {
	about, ok := t.cfg.Pod, t.cfg.Pod.Name != ""
	if !st.isHostWide() {
		var err error
		if about, ok, err = t.involvedObject(ctx, *st.Volume); err != nil {
			t.cfg.OnSend(err)
			return t.classifyError(ctx, err, "get", "persistentvolumes", "")
		}
	}
	if !ok {
		return nil
	}
	e := NewEvent(t.cfg.Driver, about, st.Key, st.Reason, st.Prefix+st.Message, now)
	verb, err := t.send(ctx, e)
	t.cfg.OnSend(err)
	return t.classifyError(ctx, err, verb, "events", e.Namespace)
}

// send creates an event. If the event already exists, send increments the event's count. The
// returned verb, "create" or "patch", tells which request was made last.
func (t *Recorder) send(ctx context.Context, e *corev1.Event) (verb string, err error) {
	events := t.cfg.API.Core.Events(e.Namespace)
	_, err = events.Create(ctx, e, metav1.CreateOptions{})
	if StatusCode(err) != http.StatusConflict {
		return "create", err
	}
	// The event already exists, so update it with two patches. The first patch updates the
	// message and timestamp and returns the current count. The second patch increments the
	// count.
	known, err := merge(ctx, events, e.Name, map[string]any{"message": e.Message, "lastTimestamp": e.LastTimestamp})
	if err == nil {
		_, err = merge(ctx, events, e.Name, map[string]any{"count": known.Count + 1})
	}
	return "patch", err
}

// involvedObject returns the Kubernetes object to which a volume's events are attached. For
// an ephemeral volume, this is the pod. For any other volume, it is the bound claim, or the
// PersistentVolume if no claim is bound.
//
// The boolean result is false if no matching object is found. This can happen because the
// owner recorded on the dataset can be out of date.
func (t *Recorder) involvedObject(ctx context.Context, v report.Entry) (Reference, bool, error) {
	if v.Ephemeral {
		ok := objectName.MatchString(v.Owner.Pod) && objectName.MatchString(v.Owner.Namespace)
		return Reference{APIVersion: "v1", Kind: "Pod", Namespace: v.Owner.Namespace, Name: v.Owner.Pod}, ok, nil
	}
	pv, found, err := readVolume(ctx, t.cfg.API, t.cfg.Driver, v)
	return cmp.Or(pv.claim, pv.Reference), found, err
}

// classifyError decides whether the Recorder can continue after an API error. If the error
// affects only one event or namespace, such as an exceeded quota, classifyError logs it and
// returns nil. If the service account lacks a cluster-wide permission, classifyError returns
// errForbidden.
func (t *Recorder) classifyError(ctx context.Context, err error, verb, resource, namespace string) error {
	refusal, code := err, StatusCode(err)
	if verb == "create" && slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusUnprocessableEntity}, code) {
		t.logRejection(namespace, refusal)
		return nil
	}
	if code != http.StatusForbidden {
		return err
	}
	if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return nil
	}
	review, err := t.cfg.API.Authorization.SelfSubjectAccessReviews().Create(ctx, &authorizationv1.SelfSubjectAccessReview{
		Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: verb, Resource: resource}},
	}, metav1.CreateOptions{})
	if err != nil && StatusCode(err) != http.StatusForbidden {
		return err
	}
	if !review.Status.Allowed {
		return fmt.Errorf("%w: the service account lacks permission to %s %s: apply the RBAC rules in deploy/ or set `events: false` (%v)", errForbidden, verb, resource, refusal)
	}
	t.logRejection(namespace, refusal)
	return nil
}

// logRejection logs that the API server rejected an event. Only the first rejection in each
// namespace is logged.
func (t *Recorder) logRejection(namespace string, refusal error) {
	if t.warnedNamespaces[namespace] {
		return
	}
	t.warnedNamespaces[namespace] = true
	t.cfg.Log.WithError(refusal).WithField("namespace", namespace).Warn("cannot create an event in this namespace")
}
