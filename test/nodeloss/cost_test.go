//go:build nodeloss

package nodeloss

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// TestTime loses ten nodes. Their deaths are 13 seconds apart, so that they meet each phase of Kubernetes' loops.
func TestTime(t *testing.T) {
	s := newSite(t)
	var nodes []string
	for i := range 10 {
		nodes = append(nodes, fmt.Sprint("worker-", i))
	}
	s.startPairs(t, nodes...)
	for _, node := range nodes {
		s.setDead(node, true)
		s.awaitAge(t, 13*time.Second, "died", node)
	}
	names := []string{"until the taint", "until the deletion", "until the revocation", "until the pod is gone", "until the new attachment", "in total"}
	parts := make([][]time.Duration, len(names))
	for _, n := range nodes {
		s.awaitRunning(t, n, n+"-spare")
		times := []time.Time{s.when("died", n), s.when("tainted", n), s.when("terminating", n, n), s.when("detached", n, n), s.when("removed", n, n), s.when("attached", n, n+"-spare")}
		for i := range len(times) - 1 {
			parts[i] = append(parts[i], times[i+1].Sub(times[i]))
		}
		parts[5] = append(parts[5], times[5].Sub(times[0]))
	}
	median := func(sorted []time.Duration) time.Duration { return (sorted[4] + sorted[5]) / 2 }
	for i, part := range parts {
		slices.Sort(part)
		t.Logf("%-26s median %5.1f s, from %5.1f to %5.1f s", names[i], median(part).Seconds(), part[0].Seconds(), part[9].Seconds())
	}
	if wait, total := parts[1], parts[5]; wait[0] < 29*time.Second || median(total) > 2*time.Minute || total[9] > 150*time.Second {
		t.Error("Tarn must wait 30 seconds, and the goal is a median of 120 and at most 150 seconds")
	}
}

// TestScale loses a node with 100 pods, in a cluster with 5,000.
func TestScale(t *testing.T) {
	const lostPods, allPods = 100, 5000
	s := newSite(t)
	leader := s.routers[0].router.PID
	before := privateKiB(t, leader)
	s.addNode(t, "worker", "all")
	objects := []string{"{apiVersion: v1, kind: Namespace, metadata: {name: others}}"}
	for i := range lostPods {
		name := fmt.Sprint("app-", i)
		objects = append(objects, s.claim(name, "ReadWriteOnce"), app{name: name, claim: name, group: "all", metadata: ownedBy("Cluster")}.as("Pod"))
	}
	s.apply(t, objects...)
	for i := range 49 {
		s.addNode(t, fmt.Sprint("other-", i), "others")
	}
	var creations errgroup.Group
	creations.SetLimit(8)
	for i := range allPods - lostPods {
		creations.Go(func() error {
			_, err := s.api.CoreV1().Pods("others").Create(t.Context(), &corev1.Pod{
				Name: fmt.Sprint("other-", i), Spec: corev1.PodSpec{NodeName: fmt.Sprint("other-", i%49), Containers: []corev1.Container{{Name: "main", Image: "none"}}},
			}, metav1.CreateOptions{})
			return err
		})
	}
	rig.Must(t, creations.Wait())
	for i := range lostPods {
		s.awaitRunning(t, fmt.Sprint("app-", i), "worker")
	}
	s.setDead("worker", true)
	s.takeRequests()
	s.awaitAge(t, 30*time.Second, "died", "worker")
	idle, quiet := s.takeRequests(), privateKiB(t, leader)
	var last time.Time
	for i := range lostPods {
		s.await(t, "removed", fmt.Sprint("app-", i), "worker")
		last = slices.MaxFunc([]time.Time{last, s.when("removed", fmt.Sprint("app-", i), "worker")}, time.Time.Compare)
	}
	busy, after := s.takeRequests(), privateKiB(t, leader)
	t.Logf("the last pod is gone %.0f s after the taint", last.Sub(s.when("tainted", "worker")).Seconds())
	t.Logf("requests of both routers in 30 s without a loss: %v", idle)
	t.Logf("requests of both routers for the loss: %v", busy)
	t.Logf("private memory of the leading router: %d KiB without pods, %d KiB with them, %d KiB after the loss", before, quiet, after)
	if idle["GET pods"] > 0 || busy["DELETE pods"] != 2*lostPods || busy["GET persistentvolumeclaims"] > 3*lostPods+10 || quiet-before > 20<<10 {
		t.Error("the cost must not depend on the pods of other nodes, or on the number of passes")
	}
}

func privateKiB(t *testing.T, pid int) (size int) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	rig.Must(t, err)
	_, err = fmt.Sscanf(regexp.MustCompile(`RssAnon:.*`).FindString(string(text)), "RssAnon: %d", &size)
	rig.Must(t, err)
	return size
}
