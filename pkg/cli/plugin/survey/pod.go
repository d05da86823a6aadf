package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// The reasons of a waiting container are those of Kubernetes' pkg/kubelet.
var (
	imageReasons    = []string{"ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "ImageInspectError", "InvalidImageName", "RegistryUnavailable", "SignatureValidationFailed"}
	ordinaryReasons = []string{"", "ContainerCreating", "PodInitializing", "CrashLoopBackOff"}
)

// pods returns the controllers, the routers and the node pods. Each of them is sorted by node.
func (f facts) pods() (all []kubectl.Pod) {
	for _, pods := range [][]kubectl.Pod{f.Controllers, f.Routers, f.Nodes} {
		all = append(all, slices.SortedStableFunc(slices.Values(pods), func(a, b kubectl.Pod) int { return cmp.Compare(nodeOf(a), nodeOf(b)) })...)
	}
	return all
}

// isLive reports whether a pod runs or still can. An evicted pod stays in the API until it is collected.
func isLive(p kubectl.Pod) bool {
	return !p.IsDeleted() && p.Status.Phase != "Failed" && p.Status.Phase != "Succeeded"
}

func isReady(p kubectl.Pod) bool { return p.Status.Conditions.Has("Ready") }

// currentPods returns the live pods whose status is not known to be stale.
func (f facts) currentPods() []kubectl.Pod {
	return slices.DeleteFunc(f.pods(), func(p kubectl.Pod) bool { return !isLive(p) || f.isDown(nodeOf(p)) })
}

// severityOf returns the severity of a component's failed pod, or "" for the default.
func (f facts) severityOf(component string) string {
	isWorking := func(p kubectl.Pod) bool { return isLive(p) && isReady(p) && !f.isDown(nodeOf(p)) }
	if component == install.Router && slices.ContainsFunc(f.Routers, isWorking) {
		return warning
	}
	return ""
}

func (f facts) examinePods() (list []finding) {
	for _, p := range f.currentPods() {
		if isReady(p) {
			for _, own := range f.answers[p.Name].problems {
				list = append(list, finding{node: nodeOf(p), pod: p.Name, severity: own.Severity, reason: own.Reason, summary: clip(own.Summary), cause: own.Message})
			}
			continue
		}
		for _, found := range f.whyUnready(p) {
			found.severity = f.severityOf(install.ComponentOf(p.Meta))
			list = append(list, found)
		}
	}
	return list
}

func about(p kubectl.Pod, reason, summary, cause, remedy string) finding {
	return finding{node: nodeOf(p), pod: p.Name, reason: reason, summary: install.ComponentOf(p.Meta) + " pod " + summary, cause: cause, remedy: remedy}
}

func describePod(p kubectl.Pod) string {
	return fmt.Sprintf("see `kubectl -n %s describe pod %s`", p.Namespace, p.Name)
}

// containers returns the init containers, Tarn's container and the sidecars. Each of them needs the earlier ones.
func containers(p kubectl.Pod) []kubectl.ContainerStatus {
	list := slices.Clone(p.Status.ContainerStatuses)
	if at := slices.IndexFunc(list, func(c kubectl.ContainerStatus) bool { return c.Name == install.Container }); at > 0 {
		list[0], list[at] = list[at], list[0]
	}
	return slices.Concat(p.Status.InitContainerStatuses, list)
}

// crashed returns the first container that has failed and does not run again yet.
func crashed(p kubectl.Pod) (c kubectl.ContainerStatus, exists bool) {
	for _, c := range containers(p) {
		if c.State.Waiting.Reason == "CrashLoopBackOff" || c.State.Terminated != nil && c.State.Terminated.ExitCode != 0 {
			return c, true
		}
	}
	return c, false
}

// whyUnready returns the first obstacle on the way to a ready pod, or each of its missing images.
func (f facts) whyUnready(p kubectl.Pod) []finding {
	if images := missingImages(p); len(images) > 0 {
		return images
	}
	return []finding{f.firstObstacle(p)}
}

func missingImages(p kubectl.Pod) (list []finding) {
	const importIt = "on k3s, copy the image to /var/lib/rancher/k3s/agent/images on that node; elsewhere, import it with `ctr -n k8s.io images import`"
	for _, c := range containers(p) {
		waiting := c.State.Waiting
		remedy := "check the image's name, imagePullSecrets and the node's access to the registry; without a registry, " + importIt
		switch waiting.Reason {
		case "ErrImageNeverPull":
			waiting.Message, remedy = "its pull policy is Never", importIt
		case "InvalidImageName":
			remedy = "correct the image's name"
		}
		if slices.Contains(imageReasons, waiting.Reason) {
			list = append(list, about(p, imageMissing, "lacks the image "+c.Image, cmp.Or(waiting.Message, waiting.Reason), remedy))
		}
	}
	return list
}

func (f facts) firstObstacle(p kubectl.Pod) finding {
	if f.wantsUnknownNode(p) {
		return about(p, podUnschedulable, "not scheduled", "the cluster has no node named "+nodeOf(p), "correct that name in the chart's values, as `kubectl get nodes` shows it")
	}
	if p.Spec.NodeName == "" {
		cause := cmp.Or(p.Status.Conditions.Get("PodScheduled").Message, "the scheduler has not placed it yet")
		return about(p, podUnschedulable, "not scheduled", cause, "label, uncordon or make room on a node that suits the pod, and "+describePod(p))
	}
	for _, c := range containers(p) {
		if waiting := c.State.Waiting; !slices.Contains(ordinaryReasons, waiting.Reason) {
			return notStarted(p, cmp.Or(waiting.Message, waiting.Reason))
		}
	}
	answer := f.answers[p.Name]
	c, hasCrashed := crashed(p)
	switch {
	case answer.whyUnready != "": // sidecars also exit while the daemon is not ready
		return about(p, podNotReady, "not ready", answer.whyUnready, checkPod(p))
	case hasCrashed:
		return crashing(p, c, answer.lastLogLine)
	case p.Status.Conditions.Has("ContainersReady"):
		// Kubernetes does this to the pods of a node that is not ready.
		return about(p, podNotReady, "marked as not ready", "its containers were ready at the kubelet's last report", "check the node with `kubectl describe node "+p.Spec.NodeName+"`")
	case install.IsRunning(p):
		return about(p, podNotReady, "not ready", cmp.Or(f.lastWarning(p.Meta), "it runs, but has not passed its readiness probe"), checkPod(p))
	}
	return notStarted(p, cmp.Or(f.lastWarning(p.Meta), "the kubelet has not started its containers yet"))
}

func (f facts) wantsUnknownNode(p kubectl.Pod) bool {
	_, exists := f.nodes[nodeOf(p)]
	return p.Spec.NodeName == "" && nodeOf(p) != "" && f.nodes != nil && !exists
}

func checkPod(p kubectl.Pod) string {
	if install.ComponentOf(p.Meta) == install.Node {
		return "see `kubectl tarn check --node " + p.Spec.NodeName + "`"
	}
	return fmt.Sprintf("see `kubectl -n %s logs %s -c %s`", p.Namespace, p.Name, install.Container)
}

func notStarted(p kubectl.Pod, cause string) finding {
	remedy := "if this lasts, " + describePod(p)
	switch isAbsent := strings.Contains(cause, "not found"); {
	case isAbsent && strings.Contains(cause, `secret "`):
		remedy = "create that Secret in namespace " + p.Namespace
	case isAbsent && strings.Contains(cause, `configmap "`):
		remedy = reinstall
	case strings.Contains(cause, "plugins_registry is not a directory"):
		remedy = "set node.kubeletDir to the kubelet's folder"
	}
	return about(p, podNotStarted, "not started", cause, remedy)
}

func crashing(p kubectl.Pod, c kubectl.ContainerStatus, lastLogLine string) finding {
	cause, remedy := "container "+c.Name+" has exited", "see `kubectl "+strings.Join(logArgs(p, c), " ")+"`"
	if end := cmp.Or(c.State.Terminated, c.LastState.Terminated); end != nil {
		cause += fmt.Sprint(" with status ", end.ExitCode)
		if lastLogLine = cmp.Or(end.Message, lastLogLine); end.Reason == "OOMKilled" {
			return about(p, podCrashing, "crashes", "container "+c.Name+" has run out of memory", "raise its memory limit, or free memory on the node")
		}
	}
	return about(p, podCrashing, "crashes", strings.TrimSuffix(cause+": "+lastLogLine, ": "), remedy)
}

// logArgs returns kubectl's arguments for the log of a container's failed run.
func logArgs(p kubectl.Pod, c kubectl.ContainerStatus) []string {
	args := []string{"logs", p.Name, "--namespace=" + p.Namespace, "--container=" + c.Name}
	if c.State.Terminated == nil {
		return append(args, "--previous")
	}
	return args
}
