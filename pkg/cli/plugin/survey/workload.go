package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const reinstall = "install Tarn's chart or manifests again"

// examineWorkloads reports the pods that should exist, but do not.
func (f facts) examineWorkloads() []finding {
	return slices.Concat(
		f.examineComponent(install.Controller, kubectl.StatefulSets, f.Controllers),
		f.examineComponent(install.Router, kubectl.Deployments, f.Routers),
		f.examineComponent(install.Node, kubectl.DaemonSets, f.Nodes))
}

func (f facts) examineComponent(component, resource string, pods []kubectl.Pod) (list []finding) {
	workloads := slices.DeleteFunc(slices.Clone(f.Workloads), func(w kubectl.Workload) bool { return componentOf(w) != component })
	for _, w := range workloads {
		list = append(list, f.examineWorkload(w, pods)...)
	}
	if len(workloads) > 0 {
		return list
	}
	// Without a workload, the wanted number is unknown.
	if list = f.unreplaced(pods); len(pods) > 0 || !f.needs(component) {
		return list
	}
	absent := finding{reason: podMissing, summary: "no " + component + " pod", cause: "namespace " + f.Namespace + " has no workload for it", remedy: reinstall}
	if f.UnreadWorkloads[resource] == nil {
		return []finding{absent}
	}
	absent.cause, absent.remedy = "", fmt.Sprintf("see `kubectl -n %s describe %s`, and check that Pod Security allows privileged pods there", f.Namespace, resource)
	// The events of a workload can be readable although the workload is not.
	for _, e := range f.events {
		if o := e.InvolvedObject; e.Reason == "FailedCreate" && o.Kind == "DaemonSet" && strings.HasPrefix(o.Name, "tarn-"+component) {
			refusal := f.whyNotCreated(kubectl.Workload{Kind: o.Kind, Meta: kubectl.Meta{Name: o.Name, Namespace: f.Namespace, UID: o.UID}})
			absent.cause, absent.remedy = refusal.cause, refusal.remedy
		}
	}
	return []finding{absent}
}

func componentOf(w kubectl.Workload) string { return install.ComponentOf(w.Spec.Template.Meta) }

// needs reports whether the installation cannot work without a component. Controllers can be outside the cluster, and
// a controller that has the sidecars needs no router.
func (f facts) needs(component string) bool {
	if component == install.Router {
		return len(f.Controllers) > 0 && !slices.ContainsFunc(f.Controllers, hasProvisioner)
	}
	return component == install.Node
}

func hasProvisioner(p kubectl.Pod) bool {
	for _, c := range p.Spec.Containers {
		if c.Name == "csi-provisioner" {
			return true
		}
	}
	return false
}

func (f facts) examineWorkload(w kubectl.Workload, pods []kubectl.Pod) []finding {
	component, name := componentOf(w), w.Kind+" "+w.Name
	live := slices.DeleteFunc(slices.Clone(pods), func(p kubectl.Pod) bool { return !isLive(p) })
	wanted := w.Spec.Replicas
	if w.IsDaemonSet() {
		if wanted = w.Status.DesiredNumberScheduled; f.nodes != nil {
			return f.examineDaemonSet(w, pods)
		}
	}
	switch {
	case wanted == 0 && !w.IsDaemonSet():
		return []finding{{
			reason: podMissing, summary: "no " + component + " pod", cause: name + " is scaled to zero",
			remedy: fmt.Sprintf("restore its replicas with `kubectl -n %s scale %s --replicas=N`", w.Namespace, reference(w)),
		}}
	case wanted == 0 && len(live) == 0:
		return []finding{selectsNoNode(w)}
	case len(live) >= wanted:
		return nil
	}
	short := f.whyNotCreated(w)
	short.summary = fmt.Sprintf("%d of %d %s pods missing", wanted-len(live), wanted, component)
	short.severity = f.severityOf(component)
	ended := f.unreplaced(pods)
	if len(ended) >= wanted-len(live) && short.cause == notCreated(w) {
		return ended
	}
	return append([]finding{short}, ended...)
}

// examineDaemonSet names each node without a pod.
func (f facts) examineDaemonSet(w kubectl.Workload, pods []kubectl.Pod) (list []finding) {
	nodes, byNode := f.nodesOf(w), map[string][]kubectl.Pod{}
	for _, p := range pods {
		byNode[nodeOf(p)] = append(byNode[nodeOf(p)], p)
	}
	if len(nodes) == 0 && !slices.ContainsFunc(pods, isLive) {
		return []finding{selectsNoNode(w)}
	}
	missing := f.whyNotCreated(w)
	missing.summary = componentOf(w) + " pod missing"
	for _, node := range nodes {
		if len(byNode[node]) == 0 && !f.isDown(node) {
			missing.node = node
			list = append(list, missing)
		}
		list = append(list, f.unreplaced(byNode[node])...)
	}
	return list
}

func selectsNoNode(w kubectl.Workload) finding {
	return finding{
		reason: podMissing, summary: "no " + componentOf(w) + " pod", cause: "DaemonSet " + w.Name + " selects no node",
		remedy: "correct its nodeSelector, affinity or tolerations",
	}
}

func reference(w kubectl.Workload) string { return strings.ToLower(w.Kind) + "/" + w.Name }

func notCreated(w kubectl.Workload) string { return w.Kind + " " + w.Name + " has not created the pod" }

// whyNotCreated returns a finding without a summary. A Deployment has the refusal of its pods in a condition, and the
// other workloads have it in an event.
func (f facts) whyNotCreated(w kubectl.Workload) finding {
	cause := cmp.Or(w.Status.Conditions.Get("ReplicaFailure").Message, f.lastWarning(w.Meta), notCreated(w))
	remedy := fmt.Sprintf("see `kubectl -n %s describe %s`", w.Namespace, reference(w))
	if _, level, isRefused := strings.Cut(cause, "violates PodSecurity "); isRefused {
		level, _, _ = strings.Cut(level, ": ") // a long list of the forbidden fields follows
		cause = "the namespace enforces the Pod Security level " + level
		// After many refusals, Kubernetes waits for a quarter of an hour before it retries.
		remedy = fmt.Sprintf("run `kubectl label --overwrite namespace %s pod-security.kubernetes.io/enforce=privileged`, and then `kubectl -n %[1]s rollout restart %s`",
			w.Namespace, reference(w))
	}
	return finding{reason: podMissing, cause: cause, remedy: remedy}
}

// unreplaced reports the terminating or ended pods that have no successor. Any router can succeed another, but other
// pods need a successor on their node.
func (f facts) unreplaced(pods []kubectl.Pod) (list []finding) {
	place := func(p kubectl.Pod) string {
		if install.ComponentOf(p.Meta) == install.Router {
			return ""
		}
		return nodeOf(p)
	}
	isTaken := map[string]bool{}
	for _, p := range pods {
		isTaken[place(p)] = isTaken[place(p)] || isLive(p)
	}
	for _, p := range pods {
		if isTaken[place(p)] {
			continue
		}
		gone := about(p, podMissing, "has ended", cmp.Or(p.Status.Message, p.Status.Reason, "its phase is "+p.Status.Phase), describePod(p))
		if p.IsDeleted() {
			gone = about(p, podMissing, "is terminating", "it has no successor yet", "if this lasts, check its node, and "+describePod(p))
		}
		if !f.isDown(nodeOf(p)) || install.ComponentOf(p.Meta) != install.Node {
			list = append(list, gone)
		}
	}
	return list
}
