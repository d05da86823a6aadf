package nodeloss

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// Annotation excludes a pod with "false", and admits a pod of KubeVirt with "true".
const Annotation = "tarn-csi.github.io/move-on-node-loss"

// defaultToleration is what Kubernetes gives each pod that has no toleration of its own for a lost node.
const defaultToleration = 5 * time.Minute

// pod is a pod of a lost node.
type pod struct {
	*corev1.Pod
	// claims has an entry for each of its claims, of any driver.
	claims []claim
}

// claim is a claim of a pod, or that of a VolumeAttachment.
type claim struct {
	// name is NAMESPACE/NAME. pv is empty if the claim is missing or unbound.
	name, pv string
	// volumeID is empty unless the volume is the driver's.
	volumeID string
	// isShared is true if several nodes can have the volume at once.
	isShared bool
	// endsWithPod is true if Kubernetes deletes the claim after its pod.
	endsWithPod bool
}

func (c claim) isOurs() bool { return c.volumeID != "" }

func (p pod) name() string { return p.Namespace + "/" + p.Name }

func (p pod) isTerminating() bool { return p.DeletionTimestamp != nil }

// isForced reports whether only a finalizer keeps the pod's object.
func (p pod) isForced() bool {
	return p.isTerminating() && ptr.Deref(p.DeletionGracePeriodSeconds, 0) == 0
}

// hasEnded reports whether the pod has finished, and needs no further step. A finished pod that is still terminating
// does not count, because Mover.release sets the phase first and may have failed to delete it.
func (p pod) hasEnded() bool {
	return p.hasTerminalPhase() && (!p.isTerminating() || p.isForced())
}

func (p pod) hasTerminalPhase() bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

func (p pod) hasOwner(kinds ...string) bool {
	owner := metav1.GetControllerOf(p)
	return owner != nil && slices.Contains(kinds, owner.Kind)
}

// isReplacedAtOnce reports whether another pod can take over while this one is terminating, and still has its volumes.
func (p pod) isReplacedAtOnce() bool {
	return p.hasOwner("ReplicaSet") && !slices.ContainsFunc(p.claims, func(c claim) bool { return !c.isShared })
}

// wasCreatedAfter reports whether the pod is newer than its node's taint.
func (p pod) wasCreatedAfter(lost *corev1.Taint) bool {
	return lost.TimeAdded != nil && lost.TimeAdded.Before(&p.CreationTimestamp)
}

// toleration returns the first toleration that matches, or nil. Kubernetes ignores the others (GetMatchingTolerations in pkg/apis/core/v1/helper).
func (p pod) toleration(taint *corev1.Taint) *corev1.Toleration {
	if i := slices.IndexFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool { return t.ToleratesTaint(klog.Logger{}, taint, false) }); i >= 0 {
		return &p.Spec.Tolerations[i]
	}
	return nil
}

func (p pod) ourClaims() []claim {
	return slices.DeleteFunc(slices.Clone(p.claims), func(c claim) bool { return !c.isOurs() })
}

// uses reports whether the pod needs an attachment. Several PersistentVolumes can name one volume, and then share its
// attachment. A claim that is missing is recognized by its name.
func (p pod) uses(a attachment) bool {
	return slices.ContainsFunc(p.claims, func(c claim) bool { return c.volumeID == a.volumeID || c.pv == "" && c.name == a.name })
}

// isAcceptedBy reports whether the pod tolerates each taint of a node that would keep it away.
func (p pod) isAcceptedBy(n *corev1.Node) bool {
	return !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect != corev1.TaintEffectPreferNoSchedule && p.toleration(&t) == nil
	})
}

// belongsToNode reports whether the pod can run on no other node.
func (p pod) belongsToNode() bool {
	return p.Annotations[corev1.MirrorPodAnnotationKey] != "" || p.hasOwner("DaemonSet", "Node")
}

// whyStays returns the reason why the pod must not be moved now, or "".
func (p pod) whyStays(driver string, lost *corev1.Taint, now time.Time) string {
	text, isAnnotated := p.Annotations[Annotation]
	isAdmitted, _ := input.Bool(text)
	switch {
	case isAnnotated && !isAdmitted:
		return fmt.Sprintf("has the annotation %s: %.20q", Annotation, text)
	case p.belongsToNode():
		return "belongs to that node, as a static pod or that of a DaemonSet"
	case metav1.GetControllerOf(p) == nil:
		return "has no controller that would replace it"
	case p.isKubeVirt() && !isAdmitted:
		return "belongs to a virtual machine, and lacks the annotation " + Annotation + `: "true"`
	}
	return cmp.Or(p.whyVolumesStay(driver), p.whyTolerates(lost, now))
}

func (p pod) isKubeVirt() bool {
	return p.hasOwner("VirtualMachineInstance") || slices.Contains([]string{"virt-launcher", "hotplug-disk"}, p.Labels["kubevirt.io"])
}

func (p pod) whyVolumesStay(driver string) string {
	for _, v := range p.Spec.Volumes {
		switch {
		case v.Ephemeral != nil, v.CSI != nil && (v.CSI.Driver == driver || !ptr.Deref(v.CSI.ReadOnly, false)):
			return "has the ephemeral volume " + v.Name
		case v.HostPath != nil && p.canWrite(v.Name):
			return "can write to the hostPath " + v.HostPath.Path
		case !isDisposable(v) && v.PersistentVolumeClaim == nil:
			return "has the volume " + v.Name + ", which Tarn cannot take from the node"
		}
	}
	if i := slices.IndexFunc(p.claims, func(c claim) bool { return !c.isOurs() }); i >= 0 {
		return "has the claim " + p.claims[i].name + ", which Tarn cannot take from the node"
	}
	if i := slices.IndexFunc(p.claims, func(c claim) bool { return c.endsWithPod }); i >= 0 {
		return "owns the claim " + p.claims[i].name + ", which Kubernetes would delete with it unless you first remove that ownerReference"
	}
	if len(p.claims) == 0 {
		return "has no claim"
	}
	return ""
}

// isDisposable reports whether a new pod needs nothing that the old one has written to a volume. The caller has
// excluded writable hostPaths and inline CSI volumes.
func isDisposable(v corev1.Volume) bool {
	return v.EmptyDir != nil || v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil ||
		v.Image != nil || v.HostPath != nil || v.CSI != nil
}

func (p pod) canWrite(volume string) bool {
	var mounts []corev1.VolumeMount
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		mounts = append(mounts, c.VolumeMounts...)
	}
	for _, c := range p.Spec.EphemeralContainers {
		mounts = append(mounts, c.VolumeMounts...)
	}
	return slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return m.Name == volume && !m.ReadOnly })
}

func (p pod) whyTolerates(lost *corev1.Taint, now time.Time) string {
	toleration := p.toleration(lost)
	if toleration == nil {
		return ""
	}
	seconds := toleration.TolerationSeconds
	switch {
	case seconds == nil:
		return "tolerates a lost node without a limit"
	case float64(*seconds) > defaultToleration.Seconds() && (lost.TimeAdded == nil || now.Sub(lost.TimeAdded.Time).Seconds() < float64(*seconds)):
		return fmt.Sprintf("tolerates a lost node for %d seconds", *seconds)
	}
	return ""
}
