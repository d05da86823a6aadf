//go:build nodeloss

package nodeloss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// cluster simulates the kubelets, and records when each step of a move happens. It fails the test if a pod of a dead
// node disappears before the host has revoked one of its volumes there.
type cluster struct {
	api                      *kubernetes.Clientset
	pods, attachments, nodes cache.Store

	mu       sync.Mutex
	kubelets map[string]*kubelet
	// seen has the time at which each fact was first seen, such as "tainted worker-1".
	seen map[string]time.Time
}

type kubelet struct {
	isDead  bool
	renewed time.Time
}

func watchCluster(t *testing.T, api *kubernetes.Clientset, isPublished func(claim, node string) bool) *cluster {
	// Only the pods of the namespace default have simulated containers.
	factory := informers.NewSharedInformerFactoryWithOptions(api, 0, informers.WithNamespace("default"))
	pods, attachments, nodes := factory.Core().V1().Pods().Informer(), factory.Storage().V1().VolumeAttachments().Informer(), factory.Core().V1().Nodes().Informer()
	c := &cluster{api: api, pods: pods.GetStore(), attachments: attachments.GetStore(), nodes: nodes.GetStore(), kubelets: map[string]*kubelet{}, seen: map[string]time.Time{}}
	for _, informer := range []cache.SharedIndexInformer{pods, attachments, nodes} {
		_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: c.observe, UpdateFunc: func(_, o any) { c.observe(o) }, DeleteFunc: func(o any) {
			switch o := o.(type) {
			case *storagev1.VolumeAttachment:
				c.note("detached", *o.Spec.Source.PersistentVolumeName, o.Spec.NodeName)
			case *corev1.Pod:
				for _, claim := range claimsOf(o) {
					// Kubernetes can publish a revoked volume again until the last moment. The old mount cannot use that publication.
					node := o.Spec.NodeName
					wasRevoked := c.when("detached", claim, node).After(c.when("died", node))
					if c.note("removed", claim, node); c.isDead(node) && isPublished(claim, node) && !wasRevoked {
						t.Errorf("pod %s is gone, but its node still has the volume %s", o.Name, claim)
					}
				}
			}
		}})
		rig.Must(t, err)
	}
	factory.Start(t.Context().Done())
	var loop sync.WaitGroup
	t.Cleanup(func() { loop.Wait(); factory.Shutdown() })
	loop.Go(func() {
		op.Every(t.Context(), 500*time.Millisecond, func() bool {
			if err := c.runKubelets(t.Context()); err != nil && t.Context().Err() == nil {
				t.Log("a kubelet will retry:", err)
			}
			return true
		})
	})
	return c
}

func (c *cluster) observe(o any) {
	switch o := o.(type) {
	case *corev1.Node:
		if slices.ContainsFunc(o.Spec.Taints, func(t corev1.Taint) bool {
			return t.Effect == corev1.TaintEffectNoExecute && t.Key == corev1.TaintNodeUnreachable
		}) {
			c.note("tainted", o.Name)
		}
	case *storagev1.VolumeAttachment:
		if o.DeletionTimestamp != nil {
			c.note("detaching", *o.Spec.Source.PersistentVolumeName, o.Spec.NodeName)
		} else if o.Status.Attached {
			c.note("attached", *o.Spec.Source.PersistentVolumeName, o.Spec.NodeName)
		}
	case *corev1.Pod:
		for _, claim := range claimsOf(o) {
			if o.DeletionTimestamp != nil {
				c.note("terminating", claim, o.Spec.NodeName)
			}
		}
	}
}

func (c *cluster) note(fact ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if key := fmt.Sprint(fact); c.seen[key].IsZero() {
		c.seen[key] = time.Now()
	}
}

// when returns the zero value if the fact has not been seen.
func (c *cluster) when(fact ...string) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen[fmt.Sprint(fact)]
}

func (c *cluster) hasSeen(fact ...string) bool { return !c.when(fact...).IsZero() }

func claimsOf(p *corev1.Pod) (names []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return names
}

func itemsOf[T any](store cache.Store, isWanted func(T) bool) (list []T) {
	for _, o := range store.List() {
		if isWanted(o.(T)) {
			list = append(list, o.(T))
		}
	}
	return list
}

// addNode registers a node. Pods select their nodes by the label group.
func (c *cluster) addNode(t *testing.T, name, group string) {
	room := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("200")}
	_, err := c.api.CoreV1().Nodes().Create(t.Context(), &corev1.Node{
		Name: name, Labels: map[string]string{"group": group}, Annotations: map[string]string{"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
		Status: corev1.NodeStatus{Capacity: room, Allocatable: room},
	}, metav1.CreateOptions{})
	rig.Must(t, err)
	_, err = c.api.CoordinationV1().Leases(corev1.NamespaceNodeLease).Create(t.Context(), &coordinationv1.Lease{Name: name}, metav1.CreateOptions{})
	rig.Must(t, err)
	c.mu.Lock()
	c.kubelets[name] = &kubelet{}
	id := fmt.Sprintf("%s@192.0.2.%d", name, 20+len(c.kubelets))
	c.mu.Unlock()
	_, err = c.api.StorageV1().CSINodes().Create(t.Context(), &storagev1.CSINode{
		Name: name, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: driver, NodeID: id}}},
	}, metav1.CreateOptions{})
	rig.Must(t, err)
}

func (c *cluster) setDead(node string, isDead bool) {
	if isDead {
		c.note("died", node)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kubelets[node].isDead = isDead
}

func (c *cluster) isDead(node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kubelets[node] != nil && c.kubelets[node].isDead
}

func (c *cluster) runKubelets(ctx context.Context) error {
	var errs []error
	for _, n := range itemsOf(c.nodes, func(n *corev1.Node) bool { return !c.isDead(n.Name) }) {
		errs = append(errs, c.renewLease(ctx, n.Name), c.runKubelet(ctx, n.DeepCopy()))
	}
	// An object in the cache can be outdated.
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return apierrors.IsConflict(err) || apierrors.IsNotFound(err) })...)
}

func (c *cluster) renewLease(ctx context.Context, node string) error {
	c.mu.Lock()
	k := c.kubelets[node]
	c.mu.Unlock()
	if k == nil || time.Since(k.renewed) < 10*time.Second {
		return nil
	}
	k.renewed = time.Now()
	patch := fmt.Appendf(nil, `{"spec": {"renewTime": %q}}`, k.renewed.UTC().Format(metav1.RFC3339Micro))
	_, err := c.api.CoordinationV1().Leases(corev1.NamespaceNodeLease).Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// runKubelet ends the deleted pods, starts those whose volumes are attached, and reports the volumes in use.
func (c *cluster) runKubelet(ctx context.Context, n *corev1.Node) (err error) {
	var inUse []corev1.UniqueVolumeName
	for _, p := range itemsOf(c.pods, func(p *corev1.Pod) bool { return p.Spec.NodeName == n.Name }) {
		if p.DeletionTimestamp != nil {
			err = cmp.Or(err, c.api.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: metav1.NewUIDPreconditions(string(p.UID))}))
			continue
		}
		for _, claim := range claimsOf(p) {
			inUse = append(inUse, corev1.UniqueVolumeName("kubernetes.io/csi/"+driver+"^tank/"+claim))
		}
		if p.Status.Phase == corev1.PodPending && c.isAttached(claimsOf(p)[0], n.Name) {
			p = p.DeepCopy()
			p.Status.Phase, p.Status.Conditions = corev1.PodRunning, []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Ready: true, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
			_, failure := c.api.CoreV1().Pods(p.Namespace).UpdateStatus(ctx, p, metav1.UpdateOptions{})
			err = cmp.Or(err, failure)
		}
	}
	slices.Sort(inUse)
	if inUse = slices.Compact(inUse); isReady(n) && slices.Equal(inUse, n.Status.VolumesInUse) {
		return err
	}
	n.Status.VolumesInUse, n.Status.Conditions = inUse, []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now()}}
	_, failure := c.api.CoreV1().Nodes().UpdateStatus(ctx, n, metav1.UpdateOptions{})
	return cmp.Or(err, failure)
}

func isReady(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

func (c *cluster) attachmentsOf(claim, node string) []*storagev1.VolumeAttachment {
	return itemsOf(c.attachments, func(a *storagev1.VolumeAttachment) bool {
		return a.Spec.NodeName == node && *a.Spec.Source.PersistentVolumeName == claim
	})
}

func (c *cluster) isAttached(claim, node string) bool {
	found := c.attachmentsOf(claim, node)
	return len(found) == 1 && found[0].Status.Attached && found[0].DeletionTimestamp == nil
}

// running returns the pods of a claim that run on a node, and are not being deleted.
func (c *cluster) running(claim, node string) []*corev1.Pod {
	return itemsOf(c.pods, func(p *corev1.Pod) bool {
		return p.Spec.NodeName == node && p.Status.Phase == corev1.PodRunning && p.DeletionTimestamp == nil && slices.Contains(claimsOf(p), claim)
	})
}
