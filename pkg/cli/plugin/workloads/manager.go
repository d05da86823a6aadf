package workloads

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// manager is a program that applies an object's manifest.
type manager struct {
	name          string
	pause, resume []step
	// needsHand describes how to pause it, if Tarn knows no command for that.
	needsHand string
}

func managerOf(o kubectl.Meta) manager {
	for _, kind := range []struct{ group, name string }{{"helm", "HelmRelease"}, {"kustomize", "Kustomization"}} {
		name, namespace := o.Labels[kind.group+".toolkit.fluxcd.io/name"], o.Labels[kind.group+".toolkit.fluxcd.io/namespace"]
		if resource := strings.ToLower(kind.name); name != "" && namespace != "" {
			return manager{
				name:  fmt.Sprintf("Flux's %s %s/%s", kind.name, namespace, name),
				pause: []step{{"flux", "-n", namespace, "suspend", resource, name}}, resume: []step{{"flux", "-n", namespace, "resume", resource, name}},
			}
		}
	}
	// Argo CD's ID has the form APPLICATION:GROUP/KIND:NAMESPACE/NAME.
	if application, _, _ := strings.Cut(o.Annotations["argocd.argoproj.io/tracking-id"], ":"); application != "" {
		return manager{name: "Argo CD's application " + application, needsHand: "first turn off its automatic sync"}
	}
	if release := o.Annotations["meta.helm.sh/release-name"]; release != "" {
		return manager{name: "the Helm release " + release}
	}
	// Argo CD can also track by a label. Its default one is common in charts too, but Helm would have set the annotation.
	if application := cmp.Or(o.Labels["argocd.argoproj.io/instance"], o.Labels["app.kubernetes.io/instance"]); application != "" {
		return manager{name: application, needsHand: "if that is an application of Argo CD, first turn off its automatic sync"}
	}
	return manager{}
}

// ManagerOf names the program that applies an object's manifest, and describes how to pause it.
// name is empty if the object shows no such program, and howToPause if the program runs only on demand.
func ManagerOf(o kubectl.Meta) (name, howToPause string) {
	m := managerOf(o)
	if len(m.pause) > 0 {
		return m.name, "first run `" + script(m.pause, nil)[0] + "`"
	}
	return m.name, m.needsHand
}
