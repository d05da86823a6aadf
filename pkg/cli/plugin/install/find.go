// Package install finds the installations of Tarn in a cluster, and runs commands in their pods.
// It does not interpret the user's command line.
package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// DefaultDriver is the driver of a pod whose variables name no driver.
const DefaultDriver = "io.github.tarn-csi"

// Container is the name of the container that runs Tarn.
const Container = "tarn"

// The components of an installation.
const (
	Router     = "router"
	Controller = "controller"
	Node       = "node"
)

const (
	defaultNamespace = "tarn"
	selector         = "--selector=app.kubernetes.io/name=tarn"
)

// Installation holds the pods of one driver. Each list has the healthiest pods first.
type Installation struct {
	Namespace, Driver string
	// IsGuessed is true if neither the user nor the cluster's administrator has named the namespace.
	IsGuessed                   bool
	Routers, Controllers, Nodes []kubectl.Pod
	// Workloads and UnreadWorkloads are set only by FindWithWorkloads. UnreadWorkloads has errors by resource.
	Workloads       []kubectl.Workload
	UnreadWorkloads map[string]error
}

// Find returns the installations in a namespace, and fails if there are none. For "", it takes the namespaces
// from Tarn's ClusterRoleBindings. It never searches all namespaces, because any tenant can label a pod.
func Find(ctx context.Context, c *kubectl.Client, namespace string) ([]*Installation, error) {
	return find(ctx, c, namespace, false)
}

// FindWithWorkloads is like Find, but also reads the objects that create the pods. So it finds an installation that
// has no pod at all.
func FindWithWorkloads(ctx context.Context, c *kubectl.Client, namespace string) ([]*Installation, error) {
	return find(ctx, c, namespace, true)
}

func find(ctx context.Context, c *kubectl.Client, namespace string, withWorkloads bool) (list []*Installation, err error) {
	namespaces := []string{namespace}
	if namespace == "" {
		if namespaces, err = boundNamespaces(ctx, c); err != nil && !kubectl.IsForbidden(err) {
			return nil, err
		}
	}
	isGuessed := len(namespaces) == 0
	if isGuessed {
		namespaces = []string{defaultNamespace}
	}
	var unread []error
	for _, namespace := range namespaces {
		pods, err := kubectl.List[kubectl.Pod](ctx, c, namespace, selector)
		if kubectl.IsForbidden(err) {
			return nil, fmt.Errorf("you have no right to list pods in namespace %s: request it, or pass another --tarn-namespace\n%w", namespace, err)
		}
		if err != nil {
			return nil, err
		}
		found := group(pods, isGuessed)
		if withWorkloads {
			workloads, failures := listWorkloads(ctx, c, namespace)
			found = addWorkloads(found, workloads, isGuessed)
			for _, in := range found {
				in.UnreadWorkloads = failures
			}
			for _, resource := range slices.Sorted(maps.Keys(failures)) {
				unread = append(unread, failures[resource])
			}
		}
		list = append(list, found...)
	}
	if len(list) == 0 {
		absent := fmt.Errorf("namespace %s of context %q has no pod of Tarn: pass --tarn-namespace or --context", strings.Join(namespaces, " or "), c.Context)
		return nil, errors.Join(absent, errors.Join(unread...))
	}
	return list, nil
}

func boundNamespaces(ctx context.Context, c *kubectl.Client) (namespaces []string, err error) {
	bindings, err := kubectl.List[kubectl.Binding](ctx, c, "", selector)
	for _, b := range bindings {
		for _, s := range b.Subjects {
			if s.Kind == "ServiceAccount" && (strings.HasPrefix(s.Name, "tarn-controller") || strings.HasPrefix(s.Name, "tarn-router")) {
				namespaces = append(namespaces, s.Namespace)
			}
		}
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces), err
}

func group(pods []kubectl.Pod, isGuessed bool) (list []*Installation) {
	pods = slices.DeleteFunc(pods, isStatic)
	slices.SortStableFunc(pods, func(a, b kubectl.Pod) int { return health(b) - health(a) })
	byDriver := map[string]*Installation{}
	for _, p := range pods {
		driver := driverOf(p.Spec)
		in := cmp.Or(byDriver[driver], &Installation{Namespace: p.Namespace, Driver: driver, IsGuessed: isGuessed})
		switch ComponentOf(p.Meta) {
		case Router:
			in.Routers = append(in.Routers, p)
		case Controller:
			in.Controllers = append(in.Controllers, p)
		case Node:
			in.Nodes = append(in.Nodes, p)
		default:
			continue
		}
		if byDriver[driver] == nil {
			byDriver[driver], list = in, append(list, in)
		}
	}
	return list
}

// ComponentOf returns the component of a pod, or of a pod's template.
func ComponentOf(m kubectl.Meta) string { return m.Labels["app.kubernetes.io/component"] }

// isStatic reports whether a kubelet has created the pod. Any kubelet can do that in any namespace and with any labels,
// but the admission plugin NodeRestriction then requires this annotation.
func isStatic(p kubectl.Pod) bool {
	_, isMirror := p.Annotations["kubernetes.io/config.mirror"]
	return isMirror
}

func driverOf(spec kubectl.PodSpec) string {
	variables := map[string]string{}
	for _, c := range spec.Containers {
		for _, v := range c.Env {
			if c.Name == Container && !strings.Contains(v.Value, "$(") {
				variables[v.Name] = v.Value
			}
		}
	}
	return cmp.Or(variables["TARN_DRIVER_NAME"], variables["DRIVER_NAME"], DefaultDriver)
}

// IsRunning reports whether Tarn's container runs. The pod need not be ready, because commands also diagnose it.
func IsRunning(p kubectl.Pod) bool {
	for _, s := range p.Status.ContainerStatuses {
		if s.Name == Container {
			return s.State.Running != nil
		}
	}
	return false
}

func health(p kubectl.Pod) int {
	return slices.Index([]bool{IsRunning(p), !p.IsDeleted(), p.Status.Conditions.Has("Ready"), false}, false)
}

// Choose returns the only installation of a driver, or for "" the only installation.
func Choose(list []*Installation, driver string) (*Installation, error) {
	var matches []*Installation
	var choices string
	for _, in := range list {
		if driver == "" || in.Driver == driver {
			matches = append(matches, in)
		}
		choices += fmt.Sprintf("\n  --tarn-namespace %s --driver %s", in.Namespace, in.Driver)
	}
	switch len(matches) {
	case 0:
		return nil, fmt.Errorf("%s is another driver: these installations of Tarn were found:%s", driver, choices)
	case 1:
		return matches[0], nil
	}
	return nil, fmt.Errorf("the cluster has several installations of Tarn: pass one of these:%s", choices)
}

// OnNode returns the pods that are on a node.
func OnNode(pods []kubectl.Pod, node string) []kubectl.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p kubectl.Pod) bool { return p.Spec.NodeName != node })
}
