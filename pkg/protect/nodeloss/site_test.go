package nodeloss

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clientfeatures "k8s.io/client-go/features"
	featuretesting "k8s.io/client-go/features/testing"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
)

const driver, worker, delay = "tarn", "worker", 30 * time.Second

var (
	podsResource        = corev1.SchemeGroupVersion.WithResource("pods")
	nodesResource       = corev1.SchemeGroupVersion.WithResource("nodes")
	attachmentsResource = storagev1.SchemeGroupVersion.WithResource("volumeattachments")
)

// site is a cluster with a simulated clock. Its node worker has the pod web, with the claim data.
type site struct {
	*testing.T
	api *fake.Clientset

	mu sync.Mutex
	// access and hostErr are the host's answer, and unfit that of CheckFit.
	access         report.NodeAccess
	hostErr, unfit error
	// duringAsk runs while the host is asked, unless it is nil. Set it before start.
	duringAsk func()
	// failing is a request that fails, such as "get nodes".
	failing string
	// steps lists the changes of pods and attachments.
	steps []string
}

func simulate(t *testing.T, test func(*site)) {
	featuretesting.SetFeatureDuringTest(t, clientfeatures.WatchListClient, false) // the fake lacks it
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, api: fake.NewSimpleClientset(node(worker, true), node("spare", true)), access: report.NodeAccess{IsPublished: true, ShutsOut: true}}
		s.add(&corev1.PersistentVolumeClaim{Namespace: "shop", Name: "data", Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}})
		s.add(&corev1.PersistentVolume{Name: "pv", Spec: corev1.PersistentVolumeSpec{
			ClaimRef: &corev1.ObjectReference{Namespace: "shop", Name: "data"}, CSI: &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: "tank/pv"},
		}})
		s.add(newAttachment())
		s.add(newPod("web", "StatefulSet"))
		s.api.PrependReactor("*", "*", s.react)
		test(s)
	})
}

func node(name string, isReady bool) *corev1.Node {
	n := &corev1.Node{Name: name, Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}
	if !isReady {
		n.Status.Conditions[0].Status, n.Spec.Taints = corev1.ConditionUnknown, []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.Now())}}
	}
	return n
}

func newPod(name, owner string) *corev1.Pod {
	return &corev1.Pod{
		Namespace: "shop", Name: name, UID: types.UID(name), OwnerReferences: []metav1.OwnerReference{{Kind: owner, Controller: new(true)}},
		Spec: corev1.PodSpec{
			NodeName: worker, TerminationGracePeriodSeconds: new(int64), Volumes: []corev1.Volume{{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}},
		},
	}
}

func newAttachment() *storagev1.VolumeAttachment {
	return &storagev1.VolumeAttachment{Name: attachmentName("tank/pv", driver, worker), UID: "attachment", Spec: storagev1.VolumeAttachmentSpec{
		Attacher: driver, NodeName: worker, Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: new("pv")},
	}}
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) add(o runtime.Object)   { s.must(s.api.Tracker().Add(o)) }
func (s *site) setNode(n *corev1.Node) { s.must(s.api.Tracker().Update(nodesResource, n, "")) }

func (s *site) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// react keeps an object whose deletion has a grace period or a finalizer, as the API server does.
func (s *site) react(a clienttesting.Action) (bool, runtime.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	request := a.GetVerb() + " " + a.GetResource().Resource
	if s.failing == request || s.failing == "all" {
		return true, nil, fmt.Errorf("%s fails", request)
	}
	if patch, isPatch := a.(clienttesting.PatchAction); isPatch && request == "patch pods" {
		s.steps = append(s.steps, map[bool]string{false: "mark", true: "fail"}[strings.Contains(string(patch.GetPatch()), `"phase":"Failed"`)])
	}
	deletion, isDeletion := a.(clienttesting.DeleteActionImpl)
	if !isDeletion {
		return false, nil, nil
	}
	o, err := s.api.Tracker().Get(a.GetResource(), a.GetNamespace(), deletion.Name)
	if err != nil {
		return true, nil, err
	}
	meta, grace := o.(metav1.Object), deletion.DeleteOptions.GracePeriodSeconds
	if only := deletion.DeleteOptions.Preconditions; only == nil || *only.UID != meta.GetUID() {
		s.Errorf("%s lacks its precondition", request)
	}
	switch {
	case a.GetResource() == attachmentsResource:
		s.steps = append(s.steps, "detach")
	case *grace > 0:
		s.steps = append(s.steps, "evict")
	default:
		if s.steps = append(s.steps, "release"); len(meta.GetFinalizers()) == 0 {
			return false, nil, nil
		}
	}
	meta.SetDeletionTimestamp(new(metav1.Now()))
	meta.SetDeletionGracePeriodSeconds(grace)
	return true, nil, s.api.Tracker().Update(a.GetResource(), o, a.GetNamespace())
}

// start runs a Mover until the end of the test, and waits until its election is decided.
func (s *site) start(after time.Duration) *Mover {
	groups := kube.Groups{Core: s.api.CoreV1(), Storage: s.api.StorageV1(), Coordination: s.api.CoordinationV1()}
	m, err := New(Config{
		API: &kube.Client{Groups: groups, Watches: groups, Namespace: "tarn"}, Driver: driver, Delay: after, Events: true, Log: quiet.Logger(),
		Ask: func(context.Context, string, string) (access report.NodeAccess, err error) {
			if s.duringAsk != nil {
				s.duringAsk()
			}
			s.change(func() { access, err = s.access, s.hostErr })
			return access, err
		},
		CheckFit: func() (err error) {
			s.change(func() { err = s.unfit })
			return err
		},
	})
	s.must(err)
	ended := make(chan error)
	go func() { ended <- m.Run(s.Context()) }()
	s.Cleanup(func() { s.must(<-ended) })
	s.after(time.Minute)
	return m
}

// revoke plays csi-attacher.
func (s *site) revoke() {
	s.change(func() { s.access.IsPublished = false })
	s.must(s.api.Tracker().Delete(attachmentsResource, "", newAttachment().Name))
}

// after advances the clock, and checks the steps since its last call.
func (s *site) after(d time.Duration, want ...string) {
	s.Helper()
	<-time.After(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.steps, want) {
		s.Fatalf("the steps are %q, want %q", s.steps, want)
	}
	s.steps = nil
}

func (s *site) wantWaiting(m *Mover, text string) {
	s.Helper()
	got := m.Waiting()
	if len(got) != min(len(text), 1) || text != "" && (got[0].Claim != "shop/data" || !strings.Contains(got[0].Why+": "+got[0].Remedy, text)) {
		s.Errorf("these claims wait: %+v, want %q", got, text)
	}
}

func (s *site) wantEvents(want ...string) {
	s.Helper()
	events, err := s.api.CoreV1().Events("shop").List(s.Context(), metav1.ListOptions{})
	s.must(err)
	if !slices.EqualFunc(events.Items, want, func(e corev1.Event, reason string) bool { return e.Reason == reason }) {
		s.Errorf("the events are %v, want %q", events.Items, want)
	}
}
