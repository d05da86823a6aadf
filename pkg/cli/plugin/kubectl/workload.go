package kubectl

import (
	"context"
	"fmt"
)

// The resources of workloads.
const (
	DaemonSets   = "daemonsets.apps"
	StatefulSets = "statefulsets.apps"
	Deployments  = "deployments.apps"
)

// Workload is a DaemonSet, a StatefulSet or a Deployment.
type Workload struct {
	Kind string
	Meta `json:"metadata"`
	Spec struct {
		Replicas int
		Template struct {
			Meta `json:"metadata"`
			Spec PodSpec
		}
		VolumeClaimTemplates []Claim
	}
	Status struct {
		DesiredNumberScheduled int
		Conditions             Conditions
	}
}

// IsDaemonSet reports whether the workload wants a pod on each of its nodes, instead of a number of pods.
func (w Workload) IsDaemonSet() bool { return w.Kind == "DaemonSet" }

// ListWorkloads is like List for one of the resources of workloads.
func ListWorkloads(ctx context.Context, c Caller, resource, namespace, selector string) ([]Workload, error) {
	var list struct{ Items []Workload }
	if err := Decode(ctx, c, &list, "get", resource, "--namespace="+namespace, "--output=json", selector); err != nil {
		return nil, fmt.Errorf("cannot list %s: %w", resource, err)
	}
	return list.Items, nil
}
