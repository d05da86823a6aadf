package nodeloss

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// sceneOf returns a scene whose pods are described as "NAME OWNER CLAIM...". A name that ends in "-" is that of a
// terminating pod. Claims that begin with "rwx" are shared, and "x/2" is a second claim for the volume of "x".
func sceneOf(spare *corev1.Node, pods ...string) scene {
	s := scene{node: worker, now: time.Now(), taint: lostTaint(node(worker, false)), readyNodes: []*corev1.Node{spare}, answers: map[string]answer{}}
	for _, text := range pods {
		words := strings.Fields(text)
		p := pod{Pod: newPod(words[0], words[1])}
		if strings.HasSuffix(p.Name, "-") {
			p.DeletionTimestamp, p.DeletionGracePeriodSeconds = new(metav1.Now()), new(int64(30))
		}
		for _, name := range words[2:] {
			c := claim{name: name, pv: name, volumeID: strings.TrimSuffix(name, "/2"), isShared: strings.HasPrefix(name, "rwx")}
			if _, isAttached := s.attachmentOf(c); !isAttached {
				s.attachments = append(s.attachments, attachment{&storagev1.VolumeAttachment{}, c})
				s.answers[c.volumeID] = answer{NodeAccess: report.NodeAccess{ShutsOut: true}}
			}
			p.claims = append(p.claims, c)
		}
		s.pods = append(s.pods, p)
	}
	s.held = s.findHeld()
	return s
}

// steps returns the pods to evict, and then the claims to detach.
func (s scene) steps() string {
	var names []string
	for _, p := range s.toEvict() {
		names = append(names, p.Name)
	}
	for _, a := range s.toDetach() {
		names = append(names, a.name)
	}
	return strings.Join(names, " ")
}

func TestPodsThatShareAVolume(t *testing.T) {
	for pods, want := range map[string]string{
		"a StatefulSet x, b StatefulSet x":                         "a b",
		"a- StatefulSet x, b StatefulSet x/2":                      "b",
		"a- StatefulSet x, b- StatefulSet x/2":                     "x",
		"a- StatefulSet x, stays DaemonSet x/2":                    "",
		"a ReplicaSet x, stays DaemonSet x":                        "",
		"a ReplicaSet rwx rwx2, stays DaemonSet rwx":               "a",
		"a- ReplicaSet rwx rwx2, stays DaemonSet rwx":              "",
		"a ReplicaSet x rwx, stays DaemonSet rwx":                  "",
		"a- ReplicaSet x rwx, stays DaemonSet rwx":                 "",
		"a StatefulSet x rwx, stays DaemonSet rwx":                 "",
		"a- StatefulSet x rwx, stays DaemonSet rwx":                "",
		"a StatefulSet x, b StatefulSet x y, stays DaemonSet y":    "",
		"a StatefulSet x, b ReplicaSet x rwx, stays DaemonSet rwx": "",
	} {
		if got := sceneOf(node("spare", true), strings.Split(pods, ", ")...).steps(); got != want {
			t.Errorf("%s: the next steps are for %q, want %q", pods, got, want)
		}
	}
}

func TestAMissingClaimKeepsItsAttachment(t *testing.T) {
	s := sceneOf(node("spare", true), "a- StatefulSet x")
	s.pods[0].claims = []claim{{name: "x"}}
	if s.held = s.findHeld(); s.steps() != "" {
		t.Errorf("the next steps are for %q", s.steps())
	}
}

func TestAPodIsNotEvictedIfEachReadyNodeRepelsIt(t *testing.T) {
	for effect, want := range map[corev1.TaintEffect]string{corev1.TaintEffectNoSchedule: "y", corev1.TaintEffectNoExecute: "y", corev1.TaintEffectPreferNoSchedule: "a y"} {
		spare := node("spare", true)
		spare.Spec.Taints = []corev1.Taint{{Key: "node-role.kubernetes.io/control-plane", Effect: effect}}
		s := sceneOf(spare, "a StatefulSet x", "b- StatefulSet y")
		if got := s.steps(); got != want {
			t.Errorf("with %s, the next steps are for %q, want %q", effect, got, want)
		}
		s.pods[0].Spec.Tolerations = []corev1.Toleration{{Key: spare.Spec.Taints[0].Key, Operator: corev1.TolerationOpExists}}
		if s.held = s.findHeld(); s.steps() != "a y" {
			t.Errorf("with a toleration of %s, the next steps are for %q", effect, s.steps())
		}
	}
}

func TestANewAttachmentIsDeletedOnlyAfterKubernetesHasSeenIt(t *testing.T) {
	for age, want := range map[time.Duration]string{time.Second: "", time.Minute: "x", -time.Hour: "x"} { // the clocks can differ
		s := sceneOf(node("spare", true), "a- StatefulSet x")
		if s.attachments[0].CreationTimestamp = metav1.NewTime(s.now.Add(-age)); s.steps() != want {
			t.Errorf("at the age of %v, the next steps are for %q, want %q", age, s.steps(), want)
		}
	}
}
