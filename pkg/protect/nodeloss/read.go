package nodeloss

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// askTimeout limits the wait for the storage hosts, so that a silent one does not delay the pods of the others for long.
const askTimeout = 10 * time.Second

// bindings remembers the claims of a lost node's pods and attachments by their UIDs. Kubernetes cannot bind a claim
// to another volume while a pod uses it. The owner of a claim can change, so Mover.release reads that again.
type bindings map[types.UID][]claim

// read returns the scene of a lost node.
func (m *Mover) read(ctx context.Context, node *corev1.Node, known bindings) (scene, error) {
	s := scene{known: known, driver: m.cfg.Driver, node: node.Name, taint: lostTaint(node), now: time.Now(), readyNodes: m.readyNodes()}
	if m.cfg.Delay == 0 {
		s.halt = hindrance{"automatic moves are off", s.taintRemedy()}
	} else if s.taint == nil {
		s.halt = hindrance{"Kubernetes has not marked the node as unreachable yet, which it postpones if many nodes are lost", "repair the nodes, or " + s.taintRemedy()}
	}
	for _, a := range m.attachmentsOn(node.Name) {
		if known[a.UID] == nil {
			c, err := m.readVolume(ctx, *a.Spec.Source.PersistentVolumeName)
			if err != nil {
				return s, err
			}
			known[a.UID] = []claim{c}
		}
		if c := known[a.UID][0]; c.isOurs() {
			s.attachments = append(s.attachments, attachment{a, c})
		}
	}
	if s.halt != (hindrance{}) {
		return s, nil
	}
	// The API server has an index for this selector, so Tarn needs no cache of all pods.
	pods, _, err := kube.ListAll[*corev1.Pod](ctx, m.cfg.API.Core.Pods("").List, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", node.Name).String()})
	if err != nil {
		return s, err
	}
	for _, p := range pods {
		list := &s.pods
		if p := (pod{Pod: p}); p.hasEnded() {
			if !p.isForced() || p.hasOwner("ReplicaSet", "Job") { // these owners do not wait for the object's removal
				continue
			}
			list = &s.unfinalized
		}
		if claims, isKnown := known[p.UID]; !isKnown || slices.ContainsFunc(claims, func(c claim) bool { return c.pv == "" || c.endsWithPod }) {
			if claims, err = m.readClaims(ctx, p); err != nil {
				return s, err
			}
			known[p.UID] = claims
		}
		*list = append(*list, pod{p, known[p.UID]})
	}
	s.answers = m.askHosts(ctx, s)
	s.held = s.findHeld()
	return s, nil
}

func (m *Mover) readClaims(ctx context.Context, p *corev1.Pod) (claims []claim, _ error) {
	for _, v := range p.Spec.Volumes {
		name := p.Name + "-" + v.Name // the name of a generic ephemeral volume's claim
		if v.PersistentVolumeClaim != nil {
			name = v.PersistentVolumeClaim.ClaimName
		} else if v.Ephemeral == nil {
			continue
		}
		var c claim
		pvc, err := m.cfg.API.Core.PersistentVolumeClaims(p.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil && pvc.Spec.VolumeName != "" {
			c, err = m.readVolume(ctx, pvc.Spec.VolumeName)
			c.endsWithPod = slices.ContainsFunc(pvc.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == p.UID })
		}
		if err := kube.IgnoreStatus(err, http.StatusNotFound); err != nil {
			return nil, err
		}
		c.name = p.Namespace + "/" + name
		claims = append(claims, c)
	}
	return claims, nil
}

// readVolume returns the zero value if the PersistentVolume is missing.
func (m *Mover) readVolume(ctx context.Context, name string) (claim, error) {
	pv, err := m.cfg.API.Core.PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return claim{}, kube.IgnoreStatus(err, http.StatusNotFound)
	}
	isShared := slices.Contains(pv.Spec.AccessModes, corev1.ReadWriteMany) || slices.Contains(pv.Spec.AccessModes, corev1.ReadOnlyMany)
	return claim{name: cmp.Or(kube.ClaimName(pv), name), pv: name, volumeID: kube.VolumeID(pv, m.cfg.Driver), isShared: isShared}, nil
}

func (m *Mover) askHosts(ctx context.Context, s scene) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var ids []string
	for _, p := range s.pods {
		for _, c := range p.ourClaims() {
			ids = append(ids, c.volumeID)
		}
	}
	for _, a := range s.attachments {
		ids = append(ids, a.volumeID)
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	list := make([]answer, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { list[i].NodeAccess, list[i].err = m.cfg.Ask(ctx, id, s.node) })
	}
	calls.Wait()
	answers := map[string]answer{}
	for i, id := range ids {
		answers[id] = list[i]
	}
	return answers
}
