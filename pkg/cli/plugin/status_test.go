package plugin

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const (
	ready      = `{conditions: [{type: Ready, status: "True"}], containerStatuses: [{name: tarn, state: {running: {}}}]}`
	unready    = `{containerStatuses: [{name: tarn, state: {running: {}}}]}`
	noImage    = `{phase: Pending, containerStatuses: [{name: tarn, image: "tarn:v1", state: {waiting: {reason: ErrImageNeverPull}}}]}`
	podSpec    = `containers: [{name: tarn, env: [{name: DRIVER_NAME, value: zfs}]}]`
	iscsidDown = `{"problems": [{"reason": "NotReady", "severity": "critical", "message": "iscsid is not listening: see the daemon's log"}]}`
)

// newHealthyWorld has a router and a controller on node a, and a node pod on each of a and c.
func newHealthyWorld(t *testing.T) *world {
	w := newWorld(t)
	delete(w.Objects, "pods/tarn/controller-b")
	for _, name := range []string{"router-a", "controller-a", "node-a", "node-c"} {
		w.setPod(name, ready)
	}
	for _, node := range []string{"a", "c"} {
		w.add("nodes//"+node, `status: {conditions: [{type: Ready, status: "True"}]}`)
	}
	for component, kind := range map[string]string{"router": "Deployment", "controller": "StatefulSet", "node": "DaemonSet"} {
		w.add(strings.ToLower(kind)+"s.apps/tarn/tarn-"+component,
			fmt.Sprintf("kind: %s, spec: {replicas: 1, template: {metadata: {labels: {app.kubernetes.io/component: %s}}, spec: {%s}}}", kind, component, podSpec))
	}
	return w
}

// setPod takes a name of the form COMPONENT-NODE.
func (w *world) setPod(name, status string) {
	_, node, _ := strings.Cut(name, "-")
	w.add("pods/tarn/"+name, fmt.Sprintf("spec: {nodeName: %s, %s}, status: %s", node, podSpec, status))
}

func TestHealthyStatusIsThatOfTarn(t *testing.T) {
	w := newHealthyWorld(t)
	w.Forbidden = "events|logs"
	out, err := w.command("kubectl-tarn", "status").CombinedOutput()
	if want := `No problems.

HOST  STATE  VERSION  BACKUP TARGETS
a     up     v0.5.0   -

POOL  HOST  STATE   USED  FREE  VOLUMES  IN TRASH
tank  a     ONLINE  0%    1Ti   1        0

Claims: 1. With snapshots: 0. With a backup: 0. With a standby: 0.
`; err != nil || string(out) != want {
		t.Errorf("%v:\n%s", err, out)
	}
	var want any
	must(0, json.Unmarshal([]byte(healthyStatus), &want))
	for _, flag := range []string{"--json", "-o json", "-o yaml", "-o YAML"} {
		var got any
		must(0, yaml.Unmarshal(must(w.command("kubectl-tarn", "status "+flag).Output()), &got))
		if text := string(must(json.Marshal(got))); text != string(must(json.Marshal(want))) {
			t.Errorf("%s: %s", flag, text)
		}
	}
	w.expect("status -o table", 1, "one of json, yaml, wide")
	w.expect("status -o wide --json", 1, "cannot combine")
}

func TestStatusNamesANodeWhosePodIsUnready(t *testing.T) {
	w := newHealthyWorld(t)
	w.setPod("node-c", unready)
	w.Replies["node-c: status"] = reply{Out: []byte(iscsidDown)}
	w.expect("status", 0, "critical  c   node pod not ready: iscsid is not listening: see `kubectl tarn check --node c`", "!No problems", "!: check", "Claims: 1")
	w.expect("status --json", 0, `"host": "c"`, `"reason": "PodNotReady"`, `"node-c"`, `"claims"`)
}

func TestStatusNamesANodeWhoseImageIsMissing(t *testing.T) {
	w := newHealthyWorld(t)
	w.setPod("node-c", noImage)
	w.Replies["router-a: status"] = reply{Out: []byte(`{"problems": [{"host": "a", "severity": "warning", "summary": "pool full", "message": "add space"}]}`)}
	w.expect("status", 0, "PROBLEM\ncritical  c   node pod lacks the image tarn:v1: its pull policy is Never: on k3s, copy the image",
		"\nwarning   a   pool full: add space", "!No problems", "!exec node-c")
}

func TestStatusReadsTheCheckOfAnUnreadyController(t *testing.T) {
	w := newHealthyWorld(t)
	w.setPod("controller-a", unready)
	const failed = `{"name": "tool exportfs", "status": "FAIL", "found": "exportfs is missing", "advice": "install it"}`
	w.Replies["controller-a: check"] = reply{Status: 1, Out: []byte("[" + failed + `, {"name": "daemon", "status": "WARN", "found": "no iSCSI", "reasons": ["NotReady"]}]`)}
	w.expect("status", 0, "controller pod not ready: no iSCSI", "!exportfs")
}

func TestStatusShowsTheProblemsOfReadyNodes(t *testing.T) {
	w := newHealthyWorld(t)
	w.Replies["node-c: status"] = reply{Out: []byte(`{"problems": [{"host": "a", "reason": "SessionsLost", "severity": "critical", "summary": "lost\u001b[2J", "message": "x\ny"}]}`)}
	w.expect("status", 0, `critical  c   lost\u001b[2J: x y`, "!\x1b")
	w.Replies["node-c: status"] = reply{Status: 1, Err: "tarn: the daemon hangs\n"}
	w.expect("status", 0, "is incomplete", "Not read: the problems of the daemon on c: ", "the daemon hangs", "!No problems")
}

func TestStatusAsksALimitedNumberOfNodes(t *testing.T) {
	w := newHealthyWorld(t)
	for i := range 40 {
		w.setPod(fmt.Sprint("node-w", i), ready)
	}
	w.expect("status", 0, "No problems.", "were not asked: 10.")
	if n := strings.Count(string(must(os.ReadFile(w.path("log")))), "ran node-"); n != 32 {
		t.Errorf("%d nodes were asked", n)
	}
}

func TestStatusNamesTheCauseWithoutARouter(t *testing.T) {
	w := newHealthyWorld(t)
	w.setPod("router-a", noImage)
	w.expect("status", 1, "critical  a   router pod lacks the image tarn:v1", "pod router-a is not running", "!Claims")
	w.expect("status --json", 1, `"ImageMissing"`, `"unread"`, `!"claims"`)
	w.setPod("router-a", `{containerStatuses: [{name: tarn, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}}]}`)
	w.expect("status", 1, "router pod crashes: container tarn has exited with status 1: the last line of router-a")

	for _, key := range []string{"pods/tarn/router-a", "pods/tarn/controller-a", "deployments.apps/tarn/tarn-router", "statefulsets.apps/tarn/tarn-controller"} {
		delete(w.Objects, key)
	}
	w.expect("status -o wide", 1, "is incomplete", "on the storage host:\n  tarn status --output=wide\n", "!No problems")
	w.setPod("node-c", noImage)
	w.expect("status", 1, "node pod lacks the image", "on the storage host")
}

func TestStatusExplainsAnInstallationWithoutPods(t *testing.T) {
	w := newHealthyWorld(t)
	for _, name := range []string{"router-a", "controller-a", "node-a", "node-c"} {
		delete(w.Objects, "pods/tarn/"+name)
	}
	w.add("events/tarn/e", `involvedObject: {uid: tarn-node}, type: Warning, message: 'pods "x" is forbidden: violates PodSecurity "baseline:latest": host namespaces'`)
	w.expect("status", 1, "a +1", "node pod missing", "kubectl label --overwrite namespace tarn pod-security.kubernetes.io/enforce=privileged", "!on the storage host")
	w.Forbidden = `\.apps`
	w.expect("status", 1, "has no pod of Tarn", "cannot list daemonsets.apps")
}

func TestStatusSaysWhatItCannotRead(t *testing.T) {
	w := newHealthyWorld(t)
	w.Forbidden = `\.apps|get nodes|logs`
	w.expect("status", 0, "is incomplete", "Not read: daemonsets, deployments, nodes, statefulsets, so a missing pod", "Claims: 1", "!No problems", "!Forbidden")
	w.expect("status --json", 0, `"problems": []`, `"unread": [`)
	w.setPod("node-c", `{containerStatuses: [{name: tarn, state: {terminated: {exitCode: 2}}}]}`)
	w.expect("status", 0, "node pod crashes", "Not read: the log of the crashed container on c: request get on pods/log")
	w.Forbidden = "exec"
	w.expect("status", 1, "node pod crashes", "no right to exec")
}

func TestStatusKeepsTheErrorOfAPartialAnswer(t *testing.T) {
	w := newHealthyWorld(t)
	w.Replies["router-a: status"] = reply{Out: []byte(healthyStatus), Err: "tarn: host b does not answer\n", Status: 1}
	w.expect("status", 1, "see the error below", "in the readable pools", "standby: 0.\ntarn: host b does not answer\nkubectl ", "!No problems")
	w.Replies["router-a: status"] = reply{Out: []byte("null")}
	w.expect("status", 1, "invalid status", "!No problems")
}

func TestStatusOutlastsAHungRouter(t *testing.T) {
	w := newHealthyWorld(t)
	w.env = []string{"OVERVIEW_TIMEOUT=5s"}
	w.setPod("node-c", noImage)
	w.Replies["router-a: status"] = reply{Hangs: true, Status: 1}
	w.expect("status", 1, "node pod lacks the image", "pod router-a has not answered within 5s")
}

func TestStatusCoversOnlyTheChosenInstallation(t *testing.T) {
	w := newHealthyWorld(t)
	w.add("daemonsets.apps/tarn/tarn-node-second",
		"kind: DaemonSet, spec: {template: {metadata: {labels: {app.kubernetes.io/component: node}}, spec: {containers: [{name: tarn, env: [{name: DRIVER_NAME, value: second}]}]}}}")
	w.expect("status", 1, "--driver second")
	w.expect("status --driver zfs", 0, "No problems.")
	w.expect("status --driver second", 1, "DaemonSet tarn-node-second has not created the pod")
}

func TestStatusPageShowsTheCurrentPods(t *testing.T) {
	w := newHealthyWorld(t)
	cmd := w.command("kubectl-tarn", "ui")
	out := must(cmd.StdoutPipe())
	must(0, cmd.Start())
	url := strings.TrimSpace(must(bufio.NewReader(out).ReadString('\n')))
	get := func(path string) string {
		response, err := http.Get(url + path)
		must(0, err)
		defer response.Body.Close()
		return string(must(io.ReadAll(response.Body)))
	}
	if page := get(""); page != healthyPage {
		t.Errorf("the healthy page was changed: %s", page)
	}
	w.setPod("node-c", noImage)
	must(0, os.WriteFile(w.path("cluster"), must(json.Marshal(w.cluster)), 0o600))
	if page := get("?q=x"); strings.Contains(page, "healthy") || !strings.Contains(page, "c: node pod lacks the image") {
		t.Errorf("the page lacks the problem: %s", page)
	}
	if page := get("volumes"); page != healthyPage {
		t.Errorf("another page was changed: %s", page)
	}
	must(0, cmd.Process.Signal(os.Interrupt))
	must(0, cmd.Wait())
}
