package install

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const workloadsTimeout = time.Minute

// listWorkloads lists each resource separately, because the user may have the right for only some of them.
func listWorkloads(ctx context.Context, c *kubectl.Client, namespace string) (all []kubectl.Workload, failures map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, workloadsTimeout)
	defer cancel()
	failures = map[string]error{}
	for _, resource := range []string{kubectl.DaemonSets, kubectl.StatefulSets, kubectl.Deployments} {
		list, err := kubectl.ListWorkloads(ctx, c, resource, namespace, selector)
		if err != nil {
			failures[resource] = err
		}
		all = append(all, list...)
	}
	return all, failures
}

// addWorkloads adds each workload to the installation of its driver, which it creates if necessary.
func addWorkloads(list []*Installation, workloads []kubectl.Workload, isGuessed bool) []*Installation {
	for _, w := range workloads {
		if !slices.Contains([]string{Router, Controller, Node}, ComponentOf(w.Spec.Template.Meta)) {
			continue
		}
		driver := driverOf(w.Spec.Template.Spec)
		at := slices.IndexFunc(list, func(in *Installation) bool { return in.Driver == driver })
		if at < 0 {
			at, list = len(list), append(list, &Installation{Namespace: w.Namespace, Driver: driver, IsGuessed: isGuessed})
		}
		list[at].Workloads = append(list[at].Workloads, w)
	}
	return list
}

// WantsServers reports whether a workload exists for routers or controllers.
func (in *Installation) WantsServers() bool {
	return slices.ContainsFunc(in.Workloads, func(w kubectl.Workload) bool { return ComponentOf(w.Spec.Template.Meta) != Node })
}
