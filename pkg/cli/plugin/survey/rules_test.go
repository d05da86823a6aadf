package survey

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const (
	running   = `{name: tarn, state: {running: {}}}`
	ready     = `conditions: [{type: Ready, status: "True"}], containerStatuses: [` + running + `]`
	readyNode = `status: {conditions: [{type: Ready, status: "True"}]}`
	deadNode  = `status: {conditions: [{type: Ready, status: Unknown, message: Kubelet stopped posting node status.}]}`
	crashLoop = `state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}`
	evicted   = `phase: Failed, reason: Evicted, message: The node was low on memory.`
	refusal   = `'pods "x" is forbidden: violates PodSecurity "baseline:latest": host namespaces (hostNetwork=true)'`
)

func parse[T any](text string) (value T) {
	var tree any
	if err := yaml.Unmarshal([]byte("{"+text+"}"), &tree); err != nil {
		panic(err)
	}
	raw, err := json.Marshal(tree)
	if err == nil {
		err = json.Unmarshal(raw, &value)
	}
	if err != nil {
		panic(err)
	}
	return value
}

// healthy has a router and a controller on node a, and a node pod on each of a and b.
func healthy() *facts {
	f := &facts{Installation: &install.Installation{Namespace: "tarn"}, nodes: map[string]kubectl.Node{}, answers: map[string]answer{}}
	f.setNode("a", readyNode)
	f.setNode("b", readyNode)
	for _, name := range []string{"router-a", "controller-a", "node-a", "node-b"} {
		f.setPod(name, ready)
	}
	for _, w := range [][2]string{{"controller", "StatefulSet"}, {"router", "Deployment"}, {"node", "DaemonSet"}} {
		f.Workloads = append(f.Workloads, parse[kubectl.Workload](fmt.Sprintf(`kind: %s, metadata: {name: tarn-%s, uid: tarn-%[2]s, namespace: tarn},
			spec: {replicas: 1, template: {metadata: {labels: {app.kubernetes.io/component: %[2]s}}}}, status: {desiredNumberScheduled: 2}`, w[1], w[0])))
	}
	return f
}

func (f *facts) setNode(name, fields string) {
	n := parse[kubectl.Node](fields)
	n.Name = name
	f.nodes[name] = n
}

func (f *facts) podsOf(name string) *[]kubectl.Pod {
	return map[string]*[]kubectl.Pod{"router": &f.Routers, "controller": &f.Controllers, "node": &f.Nodes}[strings.Split(name, "-")[0]]
}

// setPod takes a name that begins with COMPONENT-NODE.
func (f *facts) setPod(name, status string) *kubectl.Pod {
	f.removePod(name)
	parts, list := strings.Split(name, "-"), f.podsOf(name)
	*list = append(*list, parse[kubectl.Pod](fmt.Sprintf("metadata: {name: %s, uid: %[1]s, namespace: tarn, labels: {app.kubernetes.io/component: %s}}, spec: {nodeName: %q}, status: {%s}",
		name, parts[0], parts[1], status)))
	return &(*list)[len(*list)-1]
}

func (f *facts) removePod(name string) {
	var rest []kubectl.Pod
	for _, p := range *f.podsOf(name) {
		if p.Name != name {
			rest = append(rest, p)
		}
	}
	*f.podsOf(name) = rest
}

func (f *facts) warn(uid, time, message string) {
	f.events = append(f.events, parse[kubectl.Event](fmt.Sprintf("involvedObject: {uid: %s}, type: Warning, lastTimestamp: '2030-01-01T%s:00Z', message: %s", uid, time, message)))
}

func (f *facts) limitRights() {
	f.nodes, f.Workloads = nil, nil
	f.UnreadWorkloads = map[string]error{kubectl.DaemonSets: &kubectl.Error{}}
}

func waiting(name, reason, message string) string {
	return fmt.Sprintf("{name: %s, image: '%[1]s:v1', state: {waiting: {reason: %s, message: '%s'}}}", name, reason, message)
}

func withContainers(list ...string) string {
	return "containerStatuses: [" + strings.Join(list, ", ") + "]"
}

// An expectation has one line for each problem. "..." stands for any text.
func TestRules(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*facts)
		want   string
	}{
		"healthy":                 {func(*facts) {}, ""},
		"healthy with few rights": {(*facts).limitRights, ""},
		"local only": {func(f *facts) {
			f.Routers, f.Workloads = nil, append(f.Workloads[:1], f.Workloads[2])
			f.Controllers[0].Spec = parse[kubectl.PodSpec]("nodeName: a, containers: [{name: csi-provisioner}]")
		}, ""},
		"hosts outside the cluster": {func(f *facts) { f.Controllers, f.Workloads = nil, f.Workloads[1:] }, ""},
		"image never pulled": {func(f *facts) {
			f.setPod("node-b", withContainers("{name: registrar, "+crashLoop+"}", waiting("tarn", "ErrImageNeverPull", "")))
		}, "critical b ImageMissing node pod lacks the image tarn:v1: its pull policy is Never: on k3s, copy the image..."},
		"two images": {func(f *facts) {
			f.setPod("node-b", withContainers(waiting("registrar", "ErrImagePull", "no such host"), waiting("tarn", "ImagePullBackOff", "denied")))
		}, "critical b ImageMissing ...tarn:v1: denied: check...imagePullSecrets...\ncritical b ImageMissing ...registrar:v1: no such host..."},
		"restic's image": {func(f *facts) {
			f.setPod("controller-a", "initContainerStatuses: ["+waiting("restic", "ImagePullBackOff", "")+"], "+withContainers(waiting("tarn", "PodInitializing", "")))
		}, "critical a ImageMissing controller pod lacks the image restic:v1: ImagePullBackOff..."},
		"crash": {func(f *facts) {
			f.setPod("controller-a", "initContainerStatuses: [{name: restic, state: {terminated: {exitCode: 0}}}], "+withContainers("{name: a, "+crashLoop+"}", "{name: tarn, "+crashLoop+"}"))
			f.answers["controller-a"] = answer{lastLogLine: "bad setting"}
		}, "critical a PodCrashing controller pod crashes: container tarn has exited with status 1: bad setting: see `kubectl logs controller-a --namespace=tarn --container=tarn --previous`"},
		"out of memory": {func(f *facts) {
			f.setPod("router-a", withContainers(running, "{name: csi-attacher, state: {terminated: {exitCode: 137, reason: OOMKilled}}}"))
		}, "critical a PodCrashing ...csi-attacher has run out of memory: raise..."},
		"the daemon's cause precedes a sidecar's crash": {func(f *facts) {
			f.setPod("node-b", withContainers("{name: registrar, "+crashLoop+"}", running))
			f.answers["node-b"] = answer{whyUnready: "no protocol"}
		}, "critical b PodNotReady node pod not ready: no protocol: see `kubectl tarn check --node b`"},
		"secret of a variable": {func(f *facts) {
			f.setPod("controller-a", withContainers(waiting("tarn", "CreateContainerConfigError", `secret "s3" not found`)))
		}, `critical a PodNotStarted ...secret "s3" not found: create that Secret in namespace tarn`},
		"secret of a volume": {func(f *facts) {
			f.setPod("node-b", withContainers(waiting("tarn", "ContainerCreating", "")))
			f.warn("node-b", "10:05", `'MountVolume.SetUp failed for volume "certs" : secret "certs" not found'`)
			f.warn("node-b", "10:00", "older")
			f.warn("node-a", "10:09", "of another pod")
		}, `critical b PodNotStarted ...secret "certs" not found: create that Secret in namespace tarn`},
		"one of two routers is pending": {func(f *facts) {
			f.Workloads[1].Spec.Replicas = 2
			f.setPod("router-", `conditions: [{type: PodScheduled, status: "False", message: 0/2 nodes are available.}]`)
		}, "warning cluster PodUnschedulable router pod not scheduled: 0/2 nodes are available: label..."},
		"a pending node pod has its node in its affinity": {func(f *facts) {
			f.setPod("node-b", "phase: Pending").Spec = parse[kubectl.PodSpec](`affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
				{nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [b]}]}]}}}`)
		}, "critical b PodUnschedulable ..."},
		"the values name a node that does not exist": {func(f *facts) {
			f.setPod("controller-a", "phase: Pending").Spec = parse[kubectl.PodSpec](`affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
				{nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [typo]}]}]}}}`)
		}, "critical typo PodUnschedulable controller pod not scheduled: the cluster has no node named typo: correct that name..."},
		"pod security": {func(f *facts) {
			f.Nodes, f.Controllers = nil, nil
			f.warn("tarn-node", "10:00", refusal)
			f.warn("tarn-controller", "10:00", refusal)
		}, "critical cluster PodMissing 1 of 1 controller pods missing: ...enforce=privileged...restart statefulset/tarn-controller`\n" +
			`critical a +1 PodMissing node pod missing: the namespace enforces the Pod Security level "baseline:latest": run ... (also on b)`},
		"quota": {func(f *facts) {
			f.Routers, f.Workloads[1].Status.Conditions = nil, kubectl.Conditions{{Type: "ReplicaFailure", Message: "exceeded quota"}}
		}, "critical cluster PodMissing 1 of 1 router pods missing: exceeded quota..."},
		"an old refusal":    {func(f *facts) { f.warn("tarn-node", "10:00", refusal) }, ""},
		"scaled to zero":    {func(f *facts) { f.Routers, f.Workloads[1].Spec.Replicas = nil, 0 }, "critical cluster PodMissing no router pod: Deployment tarn-router is scaled to zero..."},
		"no DaemonSet":      {func(f *facts) { f.Nodes, f.Workloads = nil, f.Workloads[:2] }, "critical cluster PodMissing no node pod: ...install..."},
		"no Deployment":     {func(f *facts) { f.Routers, f.Workloads = nil, append(f.Workloads[:1], f.Workloads[2]) }, "critical cluster PodMissing no router pod..."},
		"new node":          {func(f *facts) { f.setNode("c", readyNode) }, "critical c PodMissing node pod missing: DaemonSet tarn-node has not created the pod..."},
		"unreadable nodes":  {func(f *facts) { f.nodes = nil; f.removePod("node-b") }, "critical cluster PodMissing 1 of 2 node pods missing..."},
		"few rights":        {func(f *facts) { f.limitRights(); f.Nodes = nil }, "critical cluster PodMissing no node pod: see `kubectl -n tarn describe daemonsets.apps`..."},
		"dead node":         {func(f *facts) { f.setNode("b", deadNode) }, "critical b NodeNotReady node not ready: Kubelet stopped posting node status: start..."},
		"dead node, no pod": {func(f *facts) { f.setNode("c", deadNode) }, "critical c NodeNotReady ..."},
		"pod security with few rights": {func(f *facts) {
			f.limitRights()
			f.Nodes = nil
			f.events = append(f.events, parse[kubectl.Event]("involvedObject: {kind: DaemonSet, name: tarn-node, uid: x}, type: Warning, reason: FailedCreate, message: "+refusal))
		}, "critical cluster PodMissing no node pod: the namespace enforces ...restart daemonset/tarn-node`"},
		"dead node with few rights": {func(f *facts) {
			f.limitRights()
			f.setPod("node-b", `conditions: [{type: Ready, status: "False"}, {type: ContainersReady, status: "True"}], `+withContainers(running))
		}, "critical b PodNotReady node pod marked as not ready: ...kubectl describe node b`"},
		"dead node that Tarn does not use": {func(f *facts) {
			f.setNode("c", "spec: {taints: [{key: os, value: windows, effect: NoSchedule}]}, "+deadNode)
		}, ""},
		"no node is selected": {func(f *facts) {
			f.Nodes, f.Workloads[2].Spec.Template.Spec.NodeSelector = nil, map[string]string{"typo": "x"}
		}, "critical cluster PodMissing no node pod: DaemonSet tarn-node selects no node..."},
		"drained node": {func(f *facts) {
			f.setNode("b", "spec: {taints: [{key: node.kubernetes.io/unschedulable, effect: NoSchedule}]}, "+readyNode)
		}, ""},
		"old pods beside their successors": {func(f *facts) {
			f.setPod("router-b", evicted)
			f.setPod("node-b-old", evicted)
			f.setPod("router-b-old", withContainers(running)).DeletionTimestamp = "now"
		}, ""},
		"old pods with few rights": {func(f *facts) { f.limitRights(); f.setPod("router-b", evicted); f.setPod("node-b-old", evicted) }, ""},
		"evicted":                  {func(f *facts) { f.setPod("node-b", evicted) }, "critical b PodMissing node pod has ended: The node was low on memory..."},
		"terminating":              {func(f *facts) { f.setPod("controller-a", ready).DeletionTimestamp = "now" }, "critical a PodMissing controller pod is terminating..."},
		"terminating with few rights": {func(f *facts) {
			f.limitRights()
			f.setPod("node-b", ready).DeletionTimestamp = "now"
		}, "critical b PodMissing node pod is terminating..."},
		"hundreds of nodes with one cause": {func(f *facts) {
			for i := range 600 {
				node := fmt.Sprintf("w%03d", i)
				f.setNode(node, readyNode)
				if f.setPod("node-"+node, withContainers(running)); i%2 == 0 {
					f.setPod("node-"+node, withContainers(waiting("tarn", []string{"ErrImagePull", "ImagePullBackOff"}[i/2%2], "text"+node)))
				}
				f.answers["node-"+node] = answer{whyUnready: fmt.Sprintf("%s cannot reach 192.0.2.1:%d", node, i)}
			}
		}, "critical w000 +299 ImageMissing ... (also on w002, w004, w006, w008 and 295 more)\ncritical w001 +299 PodNotReady ..."},
		"two causes": {func(f *facts) {
			for node, cause := range map[string]string{"a": "no key", "b": "no protocol"} {
				f.setPod("node-"+node, withContainers(running))
				f.answers["node-"+node] = answer{whyUnready: cause}
			}
		}, "critical a PodNotReady ...no key...\ncritical b PodNotReady ...no protocol..."},
	} {
		f := healthy()
		c.change(f)
		var lines []string
		for _, p := range merge(f.examine()) {
			row := p.forText(namedNodes)
			lines = append(lines, fmt.Sprintf("%s %s %s %s: %s", row.Severity, row.Host, row.Reason, row.Summary, row.Message))
		}
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(c.want), `\.\.\.`, ".*") + "$"
		if got := strings.Join(lines, "\n"); !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}

func TestNodesOfADaemonSet(t *testing.T) {
	affinity := func(terms string) string {
		return "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [" + terms + "]}}}"
	}
	f := facts{nodes: map[string]kubectl.Node{}}
	f.setNode("linux", "metadata: {labels: {os: linux, size: '8'}}, spec: {taints: [{key: soft, effect: PreferNoSchedule}]}")
	f.setNode("windows", "metadata: {labels: {os: windows}}")
	f.setNode("gpu", "metadata: {labels: {os: linux}}, spec: {taints: [{key: gpu, value: big, effect: NoSchedule}]}")
	f.setNode("offline", "spec: {taints: [{key: node.kubernetes.io/network-unavailable, effect: NoSchedule}]}")
	for spec, want := range map[string]string{
		"":                                        "linux windows",
		"hostNetwork: true":                       "linux offline windows",
		"nodeName: windows":                       "windows",
		"nodeSelector: {os: linux}":               "linux",
		"nodeSelector: {size: ''}":                "",
		"tolerations: [{operator: Exists}]":       "gpu linux offline windows",
		"tolerations: [{key: gpu, value: big}]":   "gpu linux windows",
		"tolerations: [{key: gpu, value: small}]": "linux windows",
		"tolerations: [{operator: Exists, effect: NoExecute}]": "linux windows",
		affinity("{}"): "",
		affinity("{matchExpressions: [{key: os, operator: NotIn, values: [linux]}]}"):                      "windows",
		affinity("{matchExpressions: [{key: size, operator: Gt, values: ['4']}]}"):                         "linux",
		affinity("{matchExpressions: [{key: size, operator: Lt, values: ['4']}]}"):                         "",
		affinity("{matchExpressions: [{key: os, operator: Exists}, {key: size, operator: DoesNotExist}]}"): "windows",
		affinity("{}, {matchFields: [{key: metadata.name, operator: In, values: [linux]}]}"):               "linux",
	} {
		if got := strings.Join(f.nodesOf(parse[kubectl.Workload]("kind: DaemonSet, spec: {template: {spec: {"+spec+"}}}")), " "); got != want {
			t.Errorf("%s: got %q, want %q", spec, got, want)
		}
	}
}
