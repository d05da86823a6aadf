package nodeloss

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// The reasons of the events on a pod, in their order.
const (
	ReasonStays     = "StaysOnLostNode"
	ReasonEvicted   = "NodeLost"
	ReasonDetaching = "RevokingVolume"
	ReasonReleased  = "VolumesRevoked"
)

// act takes each step that the scene allows. A failure for one object does not delay the others.
func (m *Mover) act(ctx context.Context, s scene) error {
	evictions, detachments, releases := s.toEvict(), s.toDetach(), s.toRelease()
	for _, p := range s.pods {
		if h := s.hindersMove(p); h.why != "" && len(p.ourClaims()) > 0 {
			m.tellOnce(ctx, s, p, h)
		}
	}
	if len(evictions)+len(detachments)+len(releases) == 0 {
		return nil
	}
	// The cache can be old, as after an outage of the API server.
	node, err := m.cfg.API.Core.Nodes().Get(ctx, s.node, metav1.GetOptions{})
	if isDeleted := kube.StatusCode(err) == http.StatusNotFound; !isDeleted && (err != nil || hasReturned(node)) {
		return err
	}
	var errs []error
	step := func(do func() error, waiting ...pod) {
		if hasReturned(m.cachedNode(s.node)) { // a node can return during a long pass
			return
		}
		// The next pass reads an object that has changed or is gone.
		if err := kube.IgnoreStatus(do(), http.StatusNotFound, http.StatusConflict); err != nil {
			errs = append(errs, err)
			for _, p := range waiting {
				m.tellOnce(ctx, s, p, s.failed(err))
			}
		}
	}
	for _, p := range evictions {
		step(func() error { return m.evict(ctx, s, p) }, p)
	}
	for _, a := range detachments {
		step(func() error { return m.detach(ctx, s, a) }, s.usersOf(a)...)
	}
	for _, p := range releases {
		step(func() error { return m.release(ctx, s, p) }, p)
	}
	return cmp.Or(errs...)
}

// evict begins the deletion of a pod. Its object stays, because only the node could confirm the end of its grace period.
func (m *Mover) evict(ctx context.Context, s scene, p pod) error {
	pods, message := m.cfg.API.Core.Pods(p.Namespace), "node "+s.node+" is lost, so Tarn deletes this pod, and takes its volumes from that node"
	marked, err := m.patchStatus(ctx, p, corev1.PodStatus{Conditions: []corev1.PodCondition{{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "DeletionByTarn", Message: message, LastTransitionTime: metav1.Now(),
	}}})
	if err != nil {
		return fmt.Errorf("cannot mark pod %s: %w", p.name(), err)
	}
	// With a grace period of 0, the object would disappear while the node still has the volumes.
	grace := max(ptr.Deref(p.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds), 1)
	unchanged := &metav1.Preconditions{UID: &p.UID, ResourceVersion: &marked.ResourceVersion}
	if err := pods.Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: &grace, Preconditions: unchanged}); err != nil {
		return fmt.Errorf("cannot delete pod %s: %w", p.name(), err)
	}
	m.tell(ctx, p, ReasonEvicted, message)
	m.queue.AddAfter(s.node, nextStep) // no watch reports the pods
	return nil
}

// patchStatus sets the fields of a status that are not empty, unless the pod has changed.
func (m *Mover) patchStatus(ctx context.Context, p pod, fields corev1.PodStatus) (*corev1.Pod, error) {
	patch, err := json.Marshal(map[string]any{"metadata": metav1.ObjectMeta{ResourceVersion: p.ResourceVersion}, "status": fields})
	if err != nil {
		return nil, err
	}
	return m.cfg.API.Core.Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
}

// detach deletes an attachment. The finalizer of csi-attacher keeps it until the host has revoked the node's access.
func (m *Mover) detach(ctx context.Context, s scene, a attachment) error {
	if err := m.cfg.API.Storage.VolumeAttachments().Delete(ctx, a.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &a.UID}}); err != nil {
		return fmt.Errorf("cannot delete the attachment of claim %s: %w", a.name, err)
	}
	m.cfg.Log.WithField("node", s.node).WithField("claim", a.name).Info("detaching a volume from a lost node")
	for _, p := range s.usersOf(a) {
		m.tell(ctx, p, ReasonDetaching, fmt.Sprintf("the storage host revokes the access of node %s to claim %s", s.node, a.name))
	}
	return nil
}

// release removes the object of a pod, after which its owner can replace it.
func (m *Mover) release(ctx context.Context, s scene, p pod) error {
	claims, err := m.readClaims(ctx, p.Pod)
	if err != nil {
		return err
	}
	if !slices.Equal(claims, p.claims) { // the pod may own a claim by now, so the next pass decides again
		s.known[p.UID] = claims
		return nil
	}
	// Kubernetes attaches no volume for a failed pod, and a Job may replace its pod only once that has failed.
	if !p.hasTerminalPhase() {
		if _, err := m.patchStatus(ctx, p, corev1.PodStatus{Phase: corev1.PodFailed}); err != nil {
			return fmt.Errorf("cannot mark pod %s as failed: %w", p.name(), err)
		}
	}
	for _, c := range p.claims { // the cache may lack an attachment that Kubernetes has just created
		_, err := m.cfg.API.Storage.VolumeAttachments().Get(ctx, attachmentName(c.volumeID, s.driver, s.node), metav1.GetOptions{})
		if kube.StatusCode(err) != http.StatusNotFound {
			return err
		}
	}
	force := metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: &metav1.Preconditions{UID: &p.UID}}
	if err := m.cfg.API.Core.Pods(p.Namespace).Delete(ctx, p.Name, force); err != nil {
		return fmt.Errorf("cannot remove pod %s: %w", p.name(), err)
	}
	m.tell(ctx, p, ReasonReleased, "node "+s.node+" can no longer write to the volumes of this pod, so Tarn has removed the pod")
	m.queue.AddAfter(s.node, nextStep)
	return nil
}

// attachmentName is getAttachmentName of Kubernetes (pkg/volume/csi/csi_attacher.go).
func attachmentName(volumeID, driver, node string) string {
	return fmt.Sprintf("csi-%x", sha256.Sum256([]byte(volumeID+driver+node)))
}

// tellOnce reports why a pod stays, unless an earlier event does.
func (m *Mover) tellOnce(ctx context.Context, s scene, p pod, h hindrance) {
	key := string(p.UID) + h.remedy // the text of an error can differ in each pass
	if _, wasTold := m.told.Get(key); !wasTold {
		m.told.Add(key, nil, eventLifetime)
		m.tell(ctx, p, ReasonStays, fmt.Sprintf("node %s is lost, but %s: %s", s.node, h.why, h.remedy))
	}
}

// tell logs a step, and makes it an event of the pod. A namespace that refuses events must not stop a move.
func (m *Mover) tell(ctx context.Context, p pod, reason, message string) {
	log := m.cfg.Log.WithField("pod", p.name()).WithField("step", reason)
	log.WithField("detail", message).Info("handling a pod of a lost node")
	if !m.cfg.Events {
		return
	}
	about := kube.Reference{APIVersion: "v1", Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: string(p.UID)}
	if err := (kube.Cluster{API: m.cfg.API, Driver: m.cfg.Driver}).RecordEventOn(ctx, about, reason, message); err != nil {
		log.WithError(err).Warn("cannot create an event")
	}
}
