package nodeloss

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// byNode indexes the driver's attachments.
const byNode = "node"

// watchable is any typed client.
type watchable[List runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (List, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// follow returns an informer that stores the result of shrink, and queues the lost nodes that nodeOf names.
func follow[T, List runtime.Object](m *Mover, objects watchable[List], shrink func(T) T, nodeOf func(T) string) (cache.SharedIndexInformer, error) {
	var example T
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{
		ListWithContextFunc:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return objects.List(ctx, o) },
		WatchFuncWithContext: objects.Watch,
	}, example, 0, cache.Indexers{byNode: func(o any) ([]string, error) { return []string{nodeOf(o.(T))}, nil }})
	changed := func(o any) {
		if missed, isMissed := o.(cache.DeletedFinalStateUnknown); isMissed {
			o = missed.Obj
		}
		m.notice(nodeOf(o.(T)))
	}
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: changed, UpdateFunc: func(_, o any) { changed(o) }, DeleteFunc: changed})
	return informer, errors.Join(err, informer.SetTransform(func(o any) (any, error) { return shrink(o.(T)), nil }),
		informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, r *cache.Reflector, err error) {
			if ctx.Err() == nil && m.logOnce.IsNewError(r.TypeDescription(), err) {
				m.cfg.Log.WithError(err).Warn("cannot watch for lost nodes, will retry")
			}
		}))
}

func identity(o metav1.ObjectMeta) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: o.Name, UID: o.UID, ResourceVersion: o.ResourceVersion, CreationTimestamp: o.CreationTimestamp, DeletionTimestamp: o.DeletionTimestamp}
}

func shrinkNode(n *corev1.Node) *corev1.Node {
	small := &corev1.Node{ObjectMeta: identity(n.ObjectMeta), Spec: corev1.NodeSpec{Taints: n.Spec.Taints, Unschedulable: n.Spec.Unschedulable}}
	small.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: readiness(n)}}
	return small
}

func shrinkAttachment(a *storagev1.VolumeAttachment) *storagev1.VolumeAttachment {
	return &storagev1.VolumeAttachment{ObjectMeta: identity(a.ObjectMeta), Spec: a.Spec, Status: storagev1.VolumeAttachmentStatus{DetachError: a.Status.DetachError}}
}

// nodeOfAttachment returns "" for the attachments of other drivers.
func (m *Mover) nodeOfAttachment(a *storagev1.VolumeAttachment) string {
	if a.Spec.Attacher != m.cfg.Driver || a.Spec.Source.PersistentVolumeName == nil {
		return ""
	}
	return a.Spec.NodeName
}

func readiness(n *corev1.Node) corev1.ConditionStatus {
	if i := slices.IndexFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == corev1.NodeReady }); i >= 0 {
		return n.Status.Conditions[i].Status
	}
	return corev1.ConditionUnknown
}

// lostTaint returns nil unless the node is lost. A kubelet that returns changes its condition some seconds before
// Kubernetes removes the taint.
func lostTaint(n *corev1.Node) *corev1.Taint {
	i := slices.IndexFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeUnreachable && t.Effect == corev1.TaintEffectNoExecute
	})
	if i < 0 || readiness(n) != corev1.ConditionUnknown {
		return nil
	}
	return &n.Spec.Taints[i]
}

// cachedNode returns nil if the Node does not exist.
func (m *Mover) cachedNode(name string) *corev1.Node {
	o, _, _ := m.nodes.GetStore().GetByKey(name) // a store in memory has no errors
	n, _ := o.(*corev1.Node)
	return n
}

// hasReturned reports whether a lost node exists, and is no longer lost.
func hasReturned(n *corev1.Node) bool { return n != nil && lostTaint(n) == nil }

// readyNodes returns the nodes that are ready and not cordoned.
func (m *Mover) readyNodes() (list []*corev1.Node) {
	for _, o := range m.nodes.GetStore().List() {
		if n := o.(*corev1.Node); readiness(n) == corev1.ConditionTrue && !n.Spec.Unschedulable {
			list = append(list, n)
		}
	}
	return list
}

func (m *Mover) attachmentsOn(node string) (list []*storagev1.VolumeAttachment) {
	found, _ := m.attachments.GetIndexer().ByIndex(byNode, node) // the index exists
	for _, o := range found {
		list = append(list, o.(*storagev1.VolumeAttachment))
	}
	return list
}
