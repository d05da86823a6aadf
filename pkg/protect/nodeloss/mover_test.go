package nodeloss

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

// lose returns a Mover that has deleted the pod and its attachment.
func (s *site) lose() *Mover {
	m := s.start(delay)
	s.setNode(node(worker, false))
	s.after(delay - time.Second)
	s.wantWaiting(m, "about to move")
	s.after(2*time.Second, "mark", "evict", "detach")
	return m
}

func TestAPodOutlastsItsVolumesAccess(t *testing.T) {
	simulate(t, func(s *site) {
		m := s.lose()
		s.after(time.Hour)
		s.wantWaiting(m, "does not end: read the log of the container csi-attacher")
		s.revoke()
		s.after(time.Second, "fail", "release")
		s.after(waitingInterval)
		s.wantWaiting(m, "")
	})
}

func TestARemovedFinalizerReleasesNoPod(t *testing.T) {
	simulate(t, func(s *site) {
		m := s.lose()
		s.must(s.api.Tracker().Delete(attachmentsResource, "", newAttachment().Name))
		s.after(time.Hour)
		s.wantWaiting(m, "tarn unpublish tank/pv worker")
	})
}

func TestAnAttachmentThatTheCacheLacksReleasesNoPod(t *testing.T) {
	simulate(t, func(s *site) {
		s.api.PrependReactor("get", "volumeattachments", func(clienttesting.Action) (bool, runtime.Object, error) { return true, newAttachment(), nil })
		s.lose()
		s.revoke()
		s.after(time.Hour, "fail")
	})
}

func TestNothingMovesWhileAConditionFails(t *testing.T) {
	cordoned := node("spare", true)
	cordoned.Spec.Unschedulable = true
	for want, change := range map[string]func(*site){
		"does not answer":       func(s *site) { s.hostErr = errors.New("timeout") },
		"on the storage host":   func(s *site) { s.access.IsLocal = true },
		"upgrade all hosts":     func(s *site) { s.access.ShutsOut = false },
		"repair or uncordon":    func(s *site) { s.setNode(cordoned) },
		"no other node is read": func(s *site) { s.setNode(&corev1.Node{Name: "spare"}) },
	} {
		simulate(t, func(s *site) {
			change(s)
			m := s.start(delay)
			s.setNode(node(worker, false))
			s.after(time.Hour)
			s.wantWaiting(m, want)
		})
	}
}

func TestAPodThatStaysKeepsASharedVolume(t *testing.T) {
	simulate(t, func(s *site) {
		s.add(newPod("shipper", "DaemonSet"))
		m := s.start(delay)
		s.setNode(node(worker, false))
		s.after(time.Hour)
		s.wantWaiting(m, "pod shop/shipper belongs to that node")
		s.wantEvents("StaysOnLostNode", "StaysOnLostNode")
	})
}

func TestAForcedPodFailsAndItsFinalizerIsReported(t *testing.T) {
	simulate(t, func(s *site) {
		p := newPod("web", "StatefulSet")
		p.DeletionTimestamp, p.DeletionGracePeriodSeconds, p.Finalizers = new(metav1.Now()), new(int64), []string{"example.com/x"}
		s.must(s.api.Tracker().Update(podsResource, p, "shop"))
		m := s.start(delay)
		s.setNode(node(worker, false))
		s.after(time.Minute, "detach")
		s.wantWaiting(m, "about to move")
		s.revoke()
		s.after(time.Hour, "fail", "release")
		s.wantWaiting(m, "has the finalizers example.com/x")
	})
}

func TestAPodStaysWhileItOwnsItsClaim(t *testing.T) {
	simulate(t, func(s *site) {
		setOwners := func(owners ...metav1.OwnerReference) {
			pvc := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "data", OwnerReferences: owners, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pv"}}
			s.must(s.api.Tracker().Update(corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims"), pvc, "shop"))
		}
		m := s.lose()
		setOwners(metav1.OwnerReference{UID: "web"})
		s.revoke()
		s.after(time.Hour)
		s.wantWaiting(m, "owns the claim shop/data")
		setOwners()
		s.after(time.Minute, "fail", "release")
	})
}

func TestAReplacementOnTheLostNodeStays(t *testing.T) {
	simulate(t, func(s *site) {
		m := s.lose()
		s.revoke()
		s.after(time.Second, "fail", "release")
		again := newPod("web", "StatefulSet")
		again.UID, again.CreationTimestamp = "again", metav1.Now()
		s.add(again)
		s.add(newAttachment())
		s.after(time.Hour)
		s.wantWaiting(m, "was put on that node after its loss")
	})
}

func TestAReleaseContinuesAfterItsFirstRequest(t *testing.T) {
	simulate(t, func(s *site) {
		s.lose()
		s.change(func() { s.failing = "delete pods" })
		s.revoke()
		s.after(time.Second, "fail")
		s.change(func() { s.failing = "" })
		s.after(time.Minute, "release")
	})
}

func TestADeletedNodeStaysLostOnlyIfItHadTheTaint(t *testing.T) {
	for hasTaint, steps := range map[bool][]string{true: {"mark", "evict", "detach"}, false: nil} {
		simulate(t, func(s *site) {
			m, silent := s.start(delay), node(worker, false)
			if !hasTaint {
				silent.Spec.Taints = nil
			}
			s.setNode(silent)
			s.after(time.Second)
			s.must(s.api.Tracker().Delete(nodesResource, "", worker))
			s.after(time.Minute, steps...)
			if s.revoke(); hasTaint {
				s.after(time.Minute, "fail", "release")
			}
			s.wantWaiting(m, "")
		})
	}
}

func TestTheDelayBeginsWithTheTaint(t *testing.T) {
	simulate(t, func(s *site) {
		m, silent := s.start(delay), node(worker, false)
		silent.Spec.Taints = nil
		s.setNode(silent)
		s.after(time.Hour)
		s.wantWaiting(m, "postpones if many nodes are lost")
		s.setNode(node(worker, false))
		s.after(delay - time.Second)
		s.after(2*time.Second, "mark", "evict", "detach")
	})
}

func TestAMissingRightIsReported(t *testing.T) {
	for _, request := range []string{"list pods", "get leases"} {
		simulate(t, func(s *site) {
			s.failing = request
			m := s.start(delay)
			s.setNode(node(worker, false))
			s.after(time.Hour)
			s.wantWaiting(m, "a step has failed ("+request+" fails)")
		})
	}
}

func TestAPodThatToleratesEachTaintNeedsADeletionToo(t *testing.T) {
	simulate(t, func(s *site) {
		p := newPod("web", "StatefulSet")
		p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		s.must(s.api.Tracker().Update(podsResource, p, "shop"))
		m := s.start(delay)
		s.setNode(node(worker, false))
		s.after(time.Minute)
		s.wantWaiting(m, "out-of-service=nodeshutdown:NoExecute`, and delete the pod")
	})
}

func TestAVolumeWithoutAPodLeavesTheNode(t *testing.T) {
	simulate(t, func(s *site) {
		s.must(s.api.Tracker().Delete(podsResource, "shop", "web"))
		s.start(delay)
		s.setNode(node(worker, false))
		s.after(time.Minute, "detach")
	})
}

func TestAFailedDeletionKeepsTheVolume(t *testing.T) {
	simulate(t, func(s *site) {
		s.failing = "delete pods"
		m := s.start(delay)
		s.setNode(node(worker, false))
		s.after(delay+waitingInterval+time.Second, "mark", "mark")
		s.wantWaiting(m, "a step has failed (cannot delete pod shop/web")
		s.wantEvents("StaysOnLostNode")
		s.change(func() { s.failing = "" })
		s.after(waitingInterval+time.Second, "mark", "evict", "detach")
	})
}

func TestEachLossWaitsAgain(t *testing.T) {
	simulate(t, func(s *site) {
		m := s.start(delay)
		reporting := node(worker, false) // its taint is still there
		reporting.Status.Conditions[0].Status = corev1.ConditionTrue
		for range 3 {
			s.setNode(node(worker, false))
			s.after(delay - time.Second)
			s.setNode(reporting)
			s.after(2 * time.Second)
			s.wantWaiting(m, "")
		}
	})
}

func TestAnOutdatedCacheMovesNothing(t *testing.T) {
	simulate(t, func(s *site) {
		s.api.PrependReactor("get", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) { return true, node(worker, true), nil })
		s.start(delay)
		s.setNode(node(worker, false))
		s.after(time.Hour)
	})
}

func TestANodeThatReturnsDuringAPassKeepsItsPods(t *testing.T) {
	simulate(t, func(s *site) {
		// The pass reads the Node only once, and this answer comes from before the return.
		s.api.PrependReactor("get", "nodes", func(clienttesting.Action) (bool, runtime.Object, error) { return true, node(worker, false), nil })
		var lost time.Time
		s.duringAsk = func() {
			if time.Since(lost) >= delay {
				s.setNode(node(worker, true))
				<-time.After(time.Second) // the simulated clock advances once the cache is current
			}
		}
		s.start(delay)
		lost = time.Now()
		s.setNode(node(worker, false))
		s.after(time.Hour)
	})
}

func TestANodeGetsItsTimeAfterAnOutageOfTheAPIServer(t *testing.T) {
	simulate(t, func(s *site) {
		s.start(delay)
		s.setNode(node(worker, false))
		s.after(10 * time.Second)
		s.change(func() { s.failing = "all" })
		s.after(10 * time.Minute)
		s.change(func() { s.failing = "" })
		s.after(delay - time.Second)
		s.after(20*time.Second, "mark", "evict", "detach")
	})
}

func TestAnUnfitMoverOnlyReports(t *testing.T) {
	simulate(t, func(s *site) {
		m := s.start(delay)
		s.change(func() { s.unfit = errors.New("it is locked out") })
		s.setNode(node(worker, false))
		s.after(time.Hour)
		s.wantWaiting(m, "about to move")
		if lease, err := s.api.CoordinationV1().Leases("tarn").Get(s.Context(), LeaseName(driver), metav1.GetOptions{}); err != nil || *lease.Spec.HolderIdentity != "" {
			s.Errorf("the Lease is not free: %v, %v", lease, err)
		}
	})
}

func TestWithoutADelayTheClaimsAreOnlyReported(t *testing.T) {
	simulate(t, func(s *site) {
		s.failing = "list pods"
		m := s.start(0)
		s.setNode(node(worker, false))
		s.after(time.Hour)
		s.wantWaiting(m, "automatic moves are off: once that machine is off, run `kubectl taint node worker ")
	})
}
