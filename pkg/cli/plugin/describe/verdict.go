package describe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// verdict names the first obstacle on the way from a new claim to a mounted volume.
func (r *Report) verdict() string {
	switch {
	case r.Phase == "Terminating":
		return "The claim is being deleted. It remains until no pod uses it."
	case r.Phase == "Lost":
		return fmt.Sprintf("The PersistentVolume %s is gone, or belongs to another claim.", r.Volume)
	case r.Phase != "Bound":
		return r.whyPending()
	case r.lacksPods:
		return "The claim is bound. Its pods could not be read."
	}
	if at := slices.IndexFunc(r.Pods, func(p pod) bool { return p.Phase == "Pending" && !p.hasMounts }); at >= 0 {
		return r.whyWaiting(r.Pods[at])
	}
	for _, n := range r.Nodes {
		if problem := n.problem(); problem != "" {
			return problem
		}
	}
	if slices.ContainsFunc(r.Pods, func(p pod) bool { return p.Phase == "Running" || p.hasMounts }) {
		return "The claim is bound and mounted."
	}
	return "The claim is bound, and no running pod uses it."
}

func (r *Report) whyPending() string {
	switch warning := r.lastWarning("claim"); {
	case r.Volume != "":
		return fmt.Sprintf("The claim waits for the PersistentVolume %s%s", r.Volume, cmp.Or(warning, "."))
	case r.Class == "":
		return "The claim has no storage class, so it waits for a matching PersistentVolume."
	case r.lacksClass:
		return fmt.Sprintf("The storage class %s does not exist.", r.Class)
	case warning != "":
		return "The volume cannot be created" + warning
	case r.waitsForPod && len(r.Pods) == 0:
		return "The storage class creates the volume only when a pod uses the claim."
	case r.waitsForPod && r.lastWarning("pod/"+r.Pods[0].Name) != "":
		return r.whyWaiting(r.Pods[0])
	}
	return "The volume has not been created yet. If this lasts, run `kubectl tarn check`."
}

func (r *Report) whyWaiting(p pod) string {
	cause := cmp.Or(r.lastWarning("pod/"+p.Name), ".")
	if lacksRoom := strings.Contains(cause, "did not have enough free storage"); p.Node == "" && lacksRoom && r.hasRebind && r.Volume == "" {
		namespace, name, _ := strings.Cut(r.Claim, "/")
		return fmt.Sprintf("Pod %s is not scheduled, because the scheduler does not know that the claim may have a volume. If it has one, "+
			"run `kubectl annotate pvc %s --namespace %s --overwrite volume.kubernetes.io/selected-node=NODE` with any node that can reach it.", p.Name, name, namespace)
	}
	if p.Node == "" {
		return fmt.Sprintf("Pod %s is not scheduled%s", p.Name, cause)
	}
	for _, n := range r.Nodes {
		if n.Name == p.Node && n.problem() != "" {
			return n.problem()
		}
	}
	switch at := slices.IndexFunc(r.Attachments, func(a attachment) bool { return a.Node == p.Node }); {
	case at >= 0 && r.Attachments[at].Error != "":
		return fmt.Sprintf("The volume cannot be attached to node %s: %s", p.Node, r.Attachments[at].Error)
	case at >= 0 && r.Attachments[at].Attached, r.lacksAttachments:
		return fmt.Sprintf("Pod %s has not started on node %s%s", p.Name, p.Node, cause)
	case at < 0 && len(r.Attachments) > 0:
		return fmt.Sprintf("The volume is attached to node %s, but not to %s%s", r.Attachments[0].Node, p.Node, cause)
	}
	return fmt.Sprintf("The volume is not attached to node %s yet%s", p.Node, cause)
}

// lastWarning returns a colon and the newest warning about an object, or "".
func (r *Report) lastWarning(object string) string {
	for _, e := range slices.Backward(r.Events) {
		if e.Object == object && e.Type == "Warning" {
			return ": " + e.Message
		}
	}
	return ""
}

func (n node) problem() string {
	switch {
	case n.Ready != nil && !*n.Ready:
		return fmt.Sprintf("Node %s is not ready.", n.Name)
	case n.PodRunning != nil && !*n.PodRunning:
		return fmt.Sprintf("Tarn's pod does not run on node %s, so the node cannot mount or unmount volumes.", n.Name)
	case n.Registered != nil && !*n.Registered:
		return fmt.Sprintf("The driver is not registered on node %s. Run `kubectl tarn check --node %[1]s`.", n.Name)
	}
	return ""
}
