package nodeloss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

const (
	// attachTime lets Kubernetes see the result of an attachment that it has just created again. If the attachment
	// vanishes earlier, Kubernetes waits two minutes for it (waitForVolumeAttachment in pkg/volume/csi).
	attachTime = 5 * time.Second
	// detachTime is the time after which a detachment without any result is reported.
	detachTime = time.Minute
)

// scene is everything that a pass has read about one lost node. Its methods have no side effects.
type scene struct {
	driver, node string
	taint        *corev1.Taint
	now          time.Time
	// halt says why Tarn cannot act on this node at all. Tarn then only reports the attachments, and pods is empty.
	halt       hindrance
	readyNodes []*corev1.Node
	// pods have not ended. unfinalized have, but their finalizers keep their owners from replacing them.
	pods, unfinalized []pod
	attachments       []attachment
	// failure is an error of this pass, of the election, or of the steps of the last pass.
	failure error
	// answers has an entry for each volume of the pods and the attachments, by its ID.
	answers map[string]answer
	// known is the source of the claims above.
	known bindings
	// held is the result of findHeld.
	held map[string]hindrance
}

type attachment struct {
	*storagev1.VolumeAttachment
	claim
}

// answer is what a volume's host has said about the node.
type answer struct {
	report.NodeAccess
	err error
}

// hindrance is the reason why something cannot leave the node yet, or the zero value.
type hindrance struct{ why, remedy string }

// outOfService is the taint with which a person confirms that a node is off.
var outOfService = &corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown", Effect: corev1.TaintEffectNoExecute}

func (s scene) taintRemedy() string {
	return "once that machine is off, run `kubectl taint node " + s.node + " " + outOfService.ToString() + "`"
}

func (s scene) failed(err error) hindrance {
	return hindrance{fmt.Sprintf("a step has failed (%v)", err), "remove that cause, or " + s.taintRemedy()}
}

// hindersVolume returns what keeps Tarn from taking a volume from the node.
func (s scene) hindersVolume(c claim) hindrance {
	switch a := s.answers[c.volumeID]; {
	case a.err != nil:
		return hindrance{fmt.Sprintf("the host of %s does not answer (%v)", c.name, a.err), "repair or upgrade that host"}
	case a.IsLocal:
		return hindrance{c.name + " is mounted on the storage host itself", "repair the kubelet of that host"}
	case !a.ShutsOut:
		return hindrance{"the host of " + c.name + " could not shut the node out when it returns", "upgrade all hosts, or " + s.taintRemedy()}
	case len(s.readyNodes) == 0:
		return hindrance{"no other node is ready for pods", "repair or uncordon a node"}
	}
	return hindrance{}
}

// hindersPod returns what keeps Tarn from deleting a pod, apart from other pods.
func (s scene) hindersPod(p pod) (h hindrance) {
	if why := p.whyStays(s.driver, s.taint, s.now); why != "" {
		h = hindrance{"pod " + p.name() + " " + why, s.taintRemedy()}
		if p.toleration(outOfService) != nil {
			if !p.belongsToNode() { // its replacement could be scheduled to the lost node
				h.remedy = "remove the toleration for all taints from its owner; " + h.remedy
			}
			h.remedy += ", and delete the pod"
		}
		return h
	}
	if p.wasCreatedAfter(s.taint) && !p.isTerminating() { // each replacement would be scheduled to the lost node again
		return hindrance{"pod " + p.name() + " was put on that node after its loss", "remove any nodeName from its owner; " + s.taintRemedy()}
	}
	for _, c := range p.claims {
		h = cmp.Or(h, s.hindersVolume(c))
	}
	if !p.isTerminating() && !slices.ContainsFunc(s.readyNodes, p.isAcceptedBy) {
		h = cmp.Or(h, hindrance{"each ready node has a taint that pod " + p.name() + " does not tolerate", "repair or add a node"})
	}
	return h
}

// findHeld returns the volumes that a pod keeps on the node, by their IDs. A pod that stays keeps all its volumes, and
// those can keep further pods.
func (s scene) findHeld() map[string]hindrance {
	s.held = map[string]hindrance{}
	for known := -1; known < len(s.held); {
		known = len(s.held)
		for _, p := range s.pods {
			h := s.hindersRemoval(p)
			if h == (hindrance{}) {
				continue
			}
			for _, c := range p.ourClaims() {
				s.held[c.volumeID] = cmp.Or(s.held[c.volumeID], h)
			}
			for _, a := range s.attachments {
				if p.uses(a) {
					s.held[a.volumeID] = cmp.Or(s.held[a.volumeID], h)
				}
			}
		}
	}
	return s.held
}

// hindersRemoval returns what keeps Tarn from removing a pod's object, including the other pods. While that object
// exists, Kubernetes attaches each of its volumes to the node again.
func (s scene) hindersRemoval(p pod) hindrance {
	h := s.hindersPod(p)
	for _, c := range p.ourClaims() {
		h = cmp.Or(h, s.held[c.volumeID])
	}
	return h
}

// hindersAttachment returns what keeps Tarn from deleting an attachment, once its pods are terminating.
func (s scene) hindersAttachment(a attachment) hindrance {
	return cmp.Or(s.hindersVolume(a.claim), s.held[a.volumeID])
}

// toEvict returns the pods whose deletion can begin.
func (s scene) toEvict() []pod {
	return slices.DeleteFunc(slices.Clone(s.pods), func(p pod) bool {
		return p.isTerminating() || s.hindersPod(p) != hindrance{} || !p.isReplacedAtOnce() && s.hindersRemoval(p) != hindrance{}
	})
}

// toDetach returns the attachments that only terminating pods use, or none. A pod that was not terminating would keep
// running without its volume if the node returned.
func (s scene) toDetach() []attachment {
	return slices.DeleteFunc(slices.Clone(s.attachments), func(a attachment) bool {
		isNeeded := slices.ContainsFunc(s.usersOf(a), func(p pod) bool { return !p.isTerminating() })
		isNew := s.now.Sub(a.CreationTimestamp.Time).Abs() < attachTime
		return a.DeletionTimestamp != nil || isNeeded || isNew || s.hindersAttachment(a) != hindrance{}
	})
}

// toRelease returns the terminating pods whose volumes the hosts have all revoked.
func (s scene) toRelease() []pod {
	return slices.DeleteFunc(slices.Clone(s.pods), func(p pod) bool {
		return !p.isTerminating() || s.hindersPod(p) != hindrance{} || slices.ContainsFunc(p.claims, s.isGranted)
	})
}

func (s scene) usersOf(a attachment) (list []pod) {
	for _, p := range s.pods {
		if p.uses(a) {
			list = append(list, p)
		}
	}
	return list
}

func (s scene) isGranted(c claim) bool {
	_, isAttached := s.attachmentOf(c)
	return isAttached || s.answers[c.volumeID].IsPublished
}

func (s scene) attachmentOf(c claim) (attachment, bool) {
	if i := slices.IndexFunc(s.attachments, func(a attachment) bool { return a.volumeID == c.volumeID }); i >= 0 {
		return s.attachments[i], true
	}
	return attachment{}, false
}

// hindersMove returns what keeps any step of a pod's move from ending.
func (s scene) hindersMove(p pod) hindrance {
	h := s.hindersRemoval(p)
	for _, c := range p.ourClaims() {
		if a, isAttached := s.attachmentOf(c); isAttached {
			h = cmp.Or(h, s.hindersAttachment(a), s.detachFailure(a))
		} else if p.isTerminating() && s.isGranted(c) {
			h = cmp.Or(h, hindrance{c.name + " is still published, although its VolumeAttachment is gone", "run `tarn unpublish " + c.volumeID + " " + s.node + "` on its host"})
		}
	}
	return h
}

func (s scene) detachFailure(a attachment) hindrance {
	if failure := a.Status.DetachError; failure != nil {
		return hindrance{"the detachment of " + a.name + " fails (" + failure.Message + ")", "remove that cause, and Tarn continues by itself"}
	}
	if a.DeletionTimestamp != nil && s.now.Sub(a.DeletionTimestamp.Time) > detachTime {
		return hindrance{"the detachment of " + a.name + " does not end", "read the log of the container csi-attacher"}
	}
	return hindrance{}
}

// waiting returns each claim that the node keeps from other pods, in the order of their names.
func (s scene) waiting() (list []status.WaitingClaim) {
	found := map[string]hindrance{}
	for _, p := range s.pods {
		for _, c := range p.ourClaims() {
			if !p.belongsToNode() || !c.isShared {
				found[c.name] = cmp.Or(found[c.name], s.hindersMove(p))
			}
		}
	}
	for _, p := range s.unfinalized {
		for _, c := range p.ourClaims() {
			found[c.name] = hindrance{"pod " + p.name() + " has the finalizers " + strings.Join(p.Finalizers, ", "), "repair the controller that removes them"}
		}
	}
	for _, a := range s.attachments {
		if s.halt != (hindrance{}) {
			found[a.name] = s.halt
		} else if len(s.usersOf(a)) == 0 {
			found[a.name] = cmp.Or(s.hindersAttachment(a), s.detachFailure(a))
		}
	}
	// Only the leader knows whether a step has failed.
	otherwise := hindrance{"Tarn is about to move it", "wait two minutes, and then read the events of its pod"}
	if s.failure != nil {
		otherwise = s.failed(s.failure)
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		h := cmp.Or(found[name], otherwise)
		list = append(list, status.WaitingClaim{Claim: name, Node: s.node, Why: h.why, Remedy: h.remedy})
	}
	return list
}
