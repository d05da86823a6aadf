package survey

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// examineNodes reports the unready nodes that have or need a pod of Tarn. The other rules skip these nodes, because
// the status of their pods is stale.
func (f facts) examineNodes() (list []finding) {
	used := map[string]bool{}
	for _, p := range f.pods() {
		used[nodeOf(p)] = used[nodeOf(p)] || isLive(p)
	}
	for _, w := range f.Workloads {
		for _, name := range f.nodesOf(w) {
			used[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if used[name] && f.isDown(name) {
			list = append(list, finding{
				node: name, reason: nodeNotReady, summary: "node not ready",
				cause:  cmp.Or(f.nodes[name].Status.Conditions.Get("Ready").Message, "its kubelet has not reported yet"),
				remedy: "start the machine and its kubelet, and see `kubectl describe node " + name + "`",
			})
		}
	}
	return list
}

func (f facts) isDown(name string) bool {
	n, isKnown := f.nodes[name]
	return isKnown && !n.Status.Conditions.Has("Ready")
}

// nodeOf returns the node of a pod, or "". Until the pod of a DaemonSet is scheduled, only its affinity names the node.
func nodeOf(p kubectl.Pod) string {
	required := p.Spec.Affinity.NodeAffinity.Required
	if p.Spec.NodeName != "" || required == nil || len(required.NodeSelectorTerms) != 1 {
		return p.Spec.NodeName
	}
	for _, r := range required.NodeSelectorTerms[0].MatchFields {
		if r.Operator == "In" && len(r.Values) == 1 {
			return r.Values[0]
		}
	}
	return ""
}

// nodesOf returns the sorted names of the nodes on which a DaemonSet creates pods. It is empty for other workloads.
// The rules are those of NodeShouldRunDaemonPod in Kubernetes' pkg/controller/daemon.
func (f facts) nodesOf(w kubectl.Workload) (names []string) {
	spec := w.Spec.Template.Spec
	for name, n := range f.nodes {
		if w.IsDaemonSet() && selects(spec, n) && toleratesAsDaemon(spec, n) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func selects(spec kubectl.PodSpec, n kubectl.Node) bool {
	if spec.NodeName != "" && spec.NodeName != n.Name {
		return false
	}
	for key, wanted := range spec.NodeSelector {
		if value, exists := n.Labels[key]; !exists || value != wanted {
			return false
		}
	}
	required := spec.Affinity.NodeAffinity.Required
	return required == nil || slices.ContainsFunc(required.NodeSelectorTerms, func(t kubectl.NodeTerm) bool {
		isEmpty := len(t.MatchExpressions)+len(t.MatchFields) == 0
		return !isEmpty && meetsAll(n.Labels, t.MatchExpressions) && meetsAll(map[string]string{"metadata.name": n.Name}, t.MatchFields)
	})
}

func meetsAll(values map[string]string, list []kubectl.Requirement) bool {
	return !slices.ContainsFunc(list, func(r kubectl.Requirement) bool { return !meets(values, r) })
}

func meets(values map[string]string, r kubectl.Requirement) bool {
	value, exists := values[r.Key]
	switch r.Operator {
	case "In":
		return exists && slices.Contains(r.Values, value)
	case "NotIn":
		return !exists || !slices.Contains(r.Values, value)
	case "Exists":
		return exists
	case "DoesNotExist":
		return !exists
	}
	return len(r.Values) == 1 && holds(value, r.Operator, r.Values[0])
}

// holds compares two integers with the operator Gt or Lt.
func holds(left, operator, right string) bool {
	a, errA := strconv.ParseInt(left, 10, 64)
	b, errB := strconv.ParseInt(right, 10, 64)
	return errA == nil && errB == nil && (operator == "Gt" && a > b || operator == "Lt" && a < b)
}

// daemonTolerations returns the tolerations that Kubernetes adds to each pod of a DaemonSet.
func daemonTolerations(hasHostNetwork bool) (list []kubectl.Toleration) {
	add := func(effect string, names ...string) {
		for _, name := range names {
			list = append(list, kubectl.Toleration{Key: "node.kubernetes.io/" + name, Operator: "Exists", Effect: effect})
		}
	}
	add("NoExecute", "not-ready", "unreachable")
	add("NoSchedule", "disk-pressure", "memory-pressure", "pid-pressure", "unschedulable")
	if hasHostNetwork {
		add("NoSchedule", "network-unavailable")
	}
	return list
}

func toleratesAsDaemon(spec kubectl.PodSpec, n kubectl.Node) bool {
	tolerations := append(daemonTolerations(spec.HostNetwork), spec.Tolerations...)
	for _, taint := range n.Spec.Taints {
		isTolerated := slices.ContainsFunc(tolerations, func(t kubectl.Toleration) bool {
			isEqual := cmp.Or(t.Operator, "Equal") == "Equal" && t.Value == taint.Value
			hasValue := t.Operator == "Exists" || isEqual || holds(taint.Value, t.Operator, t.Value)
			return hasValue && cmp.Or(t.Key, taint.Key) == taint.Key && cmp.Or(t.Effect, taint.Effect) == taint.Effect
		})
		if !isTolerated && taint.Effect != "PreferNoSchedule" {
			return false
		}
	}
	return true
}
