//go:build nodeloss

package nodeloss

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/tarn-csi/tarn/pkg/protect/nodeloss"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// TestWorkloads loses a worker with each kind of pod, and with the router and the attacher that lead.
func TestWorkloads(t *testing.T) {
	s := newSite(t)
	const worker, spare, annotation = "worker", "spare", "annotations: {" + nodeloss.Annotation + ": '%t'}"
	const hostPath, lasting = "{name: host, hostPath: {path: /srv}}", "tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, %s}]"
	type workload struct {
		kind string
		app
		// stays is a part of the reason, and empty for a pod that must move.
		stays string
	}
	workloads := []workload{
		{"StatefulSet", app{name: "stateful", volumes: "{name: tmp, emptyDir: {}}, " + hostPath, mounts: "{name: host, mountPath: /host, readOnly: true}"}, ""},
		{"StatefulSet", app{name: "hasty", spec: "terminationGracePeriodSeconds: 0"}, ""},
		{"Deployment", app{name: "deployed"}, ""},
		{"Deployment", app{name: "shared"}, ""},
		{"Job", app{name: "job", spec: "restartPolicy: Never"}, ""},
		{"Pod", app{name: "operated", metadata: ownedBy("Cluster")}, ""},
		{"Pod", app{name: "admitted", metadata: ownedBy("VirtualMachineInstance") + fmt.Sprintf(annotation, true)}, ""},

		{"Pod", app{name: "bare"}, "has no controller"},
		{"Pod", app{name: "virtual", metadata: ownedBy("VirtualMachineInstance")}, "belongs to a virtual machine"},
		{"Pod", app{name: "static", metadata: ownedBy("Node")}, "belongs to that node"},
		{"DaemonSet", app{name: "daemon", spec: "nodeName: worker"}, "belongs to that node"},
		{"StatefulSet", app{name: "excluded", metadata: fmt.Sprintf(annotation, false)}, "has the annotation"},
		{"StatefulSet", app{name: "host", volumes: hostPath, mounts: "{name: host, mountPath: /host}"}, "can write to the hostPath /srv"},
		{"StatefulSet", app{name: "inline", volumes: "{name: nas, nfs: {server: nas, path: /}}"}, "has the volume nas"},
		{"StatefulSet", app{name: "mixed", volumes: "{name: nas, persistentVolumeClaim: {claimName: foreign}}"}, "has the claim default/foreign"},
		{"StatefulSet", app{name: "scratch", volumes: "{name: tmp, csi: {driver: other.example.com}}"}, "has the ephemeral volume tmp"},
		{"StatefulSet", app{name: "patient", spec: fmt.Sprintf(lasting, "effect: NoExecute, tolerationSeconds: 3600")}, "for 3600 seconds"},
		{"StatefulSet", app{name: "forever", spec: fmt.Sprintf(lasting, "")}, "without a limit"},
	}
	s.addNode(t, worker, "all")
	objects := []string{boundClaim("foreign", "ReadWriteOnce", "nfs: {server: nas, path: /}")}
	for _, w := range workloads {
		mode := map[bool]string{false: "ReadWriteOnce", true: "ReadWriteMany"}[w.name == "shared"]
		w.claim, w.group = w.name, "all"
		objects = append(objects, s.claim(w.name, mode), w.as(w.kind))
	}
	s.apply(t, objects...)
	for _, w := range workloads {
		s.awaitRunning(t, w.name, worker)
	}
	s.addNode(t, spare, "all")
	s.setDead(worker, true)
	s.routers[0].kill()

	for _, w := range workloads {
		if w.stays == "" {
			s.await(t, "removed", w.name, worker)
		}
		if w.stays == "" && w.kind != "Pod" {
			s.awaitRunning(t, w.name, spare)
		}
	}
	events, err := s.Try(t, "", "get", "events", "--field-selector=source="+driver, `--output=jsonpath={range .items[*]}{.involvedObject.name} {.reason}{"\n"}{end}`)
	rig.Must(t, err)
	status := s.command(t, "status", "--output=wide")
	for _, w := range workloads {
		reasons := []string{nodeloss.ReasonEvicted, nodeloss.ReasonDetaching, nodeloss.ReasonReleased}
		if w.stays != "" {
			reasons = []string{nodeloss.ReasonStays}
			problem := regexp.MustCompile("claim default/" + w.name + " waits on the lost node worker, because pod default/" + w.name + ".*" + w.stays + ".*kubectl taint node worker")
			if description := s.command(t, "describe", "default/"+w.name); !problem.MatchString(status) || !problem.MatchString(description) {
				t.Errorf("%s is missing in:\n%s\n%s", problem, status, description)
			}
		}
		if stays := len(s.running(w.name, worker)) == 1 && s.isPublished(w.name, worker); stays != (w.stays != "") {
			t.Errorf("%s stays: %t", w.name, stays)
		}
		for _, reason := range reasons {
			if !regexp.MustCompile(`(?m)^` + w.name + `\S* ` + reason + `$`).MatchString(events) {
				t.Errorf("%s lacks the event %s:\n%s", w.name, reason, events)
			}
		}
	}
}

// TestSteps holds a move at each of its steps. One node then returns, and Tarn crashes under another.
func TestSteps(t *testing.T) {
	s := newSite(t)
	steps := []string{"tainted", "terminating", "detaching", "detached"}
	var nodes []string
	for _, step := range steps {
		nodes = append(nodes, "return-"+step, "crash-"+step)
	}
	s.startPairs(t, nodes...)
	first := s.running("return-tainted", "return-tainted")[0].UID
	setFinalizer := func(node, patch string) {
		_, err := s.api.StorageV1().VolumeAttachments().Patch(t.Context(), s.attachmentsOf(node, node)[0].Name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
		rig.Must(t, err)
	}
	// reached returns the fact that ends a node's step.
	reached := func(node string) []string {
		if _, step, _ := strings.Cut(node, "-"); step != "tainted" {
			return []string{step, node, node}
		}
		return []string{"tainted", node}
	}
	for _, node := range nodes {
		s.silences.Store(node, func() bool { return s.hasSeen(reached(node)...) })
		if strings.HasSuffix(node, "-detaching") {
			setFinalizer(node, `{"metadata": {"finalizers": ["example.com/hold"]}}`)
		}
		s.setDead(node, true)
	}
	for _, node := range nodes {
		s.awaitAge(t, 40*time.Second, "tainted", node)
		s.await(t, reached(node)...)
		if s.hasSeen("removed", node, node) || strings.HasSuffix(node, "-tainted") && s.hasSeen("terminating", node, node) {
			t.Fatalf("the move from %s has passed its step, although the host does not answer", node)
		}
	}
	if pods := s.pods.List(); !strings.Contains(fmt.Sprint(pods), "DeletionByTarn") {
		t.Error("no pod has the condition DisruptionTarget")
	}
	for _, node := range nodes {
		if strings.HasPrefix(node, "return-") {
			s.setDead(node, false)
		}
	}
	s.startRouters(t)
	s.silences.Clear()
	for _, node := range nodes {
		if strings.HasSuffix(node, "-detaching") {
			setFinalizer(node, `{"metadata": {"$deleteFromPrimitiveList/finalizers": ["example.com/hold"]}}`)
		}
	}
	for _, node := range nodes {
		places := []string{node + "-spare"}
		if strings.HasPrefix(node, "return-") {
			places = append(places, node)
		}
		patiently.Until(t, "a pod of "+node+" has its volume, and no other node has", func() bool {
			return slices.ContainsFunc(places, func(place string) bool { return len(s.running(node, place)) == 1 && s.isPublished(node, place) }) &&
				s.isPublished(node, node) != s.isPublished(node, node+"-spare")
		})
	}
	if s.running("return-tainted", "return-tainted")[0].UID != first {
		t.Error("a node has returned in time, but its pod was replaced")
	}
}

// TestAllNodes loses each node at once, as after a failure of the control plane's network.
func TestAllNodes(t *testing.T) {
	s := newSite(t)
	s.startPairs(t, "a", "b")
	nodes := []string{"a", "a-spare", "a-idle", "b", "b-spare", "b-idle"}
	for _, node := range nodes {
		s.setDead(node, true)
	}
	s.awaitAge(t, 2*time.Minute, "died", "b-idle")
	for _, name := range []string{"a", "b"} {
		if s.hasSeen("terminating", name, name) || s.hasSeen("detaching", name, name) {
			t.Errorf("Tarn has begun to move the pod of %s", name)
		}
	}
}

// TestOwners has an owner that insists on the lost node, and one whose Node is deleted before Tarn acts.
func TestOwners(t *testing.T) {
	s := newSite(t)
	s.startPairs(t, "deleted", "pinned")
	s.apply(t, s.claim("fixed", "ReadWriteOnce"), app{name: "fixed", claim: "fixed", group: "pinned", spec: "nodeName: pinned"}.as("Deployment"))
	s.awaitRunning(t, "fixed", "pinned")
	s.setDead("deleted", true)
	s.setDead("pinned", true)
	s.awaitAge(t, 5*time.Second, "tainted", "deleted")
	rig.Must(t, s.api.CoreV1().Nodes().Delete(t.Context(), "deleted", metav1.DeleteOptions{}))
	s.awaitRunning(t, "deleted", "deleted-spare")
	if took := time.Since(s.when("tainted", "deleted")); took > 2*time.Minute {
		t.Errorf("the move from the deleted Node has taken %v", took)
	}
	s.awaitAge(t, 30*time.Second, "terminating", "fixed", "pinned")
	if pods, err := s.api.CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{LabelSelector: "app=fixed"}); err != nil || len(pods.Items) > 2 {
		t.Errorf("the Deployment has %d pods: %v", len(pods.Items), err)
	}
}
