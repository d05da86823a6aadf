// Package workloads finds what runs the pods of some claims, and writes the commands that stop and start it. It only
// reads, and never advises a step that can delete a claim.
package workloads

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// maxOwners limits the chain from a pod to its last owner, which users can turn into a cycle.
const maxOwners = 6

// object is a pod, or any of its owners.
type object struct {
	APIVersion, Kind string
	kubectl.Meta     `json:"metadata"`
	Spec             struct {
		// A custom resource can give these fields other types.
		Replicas, Suspend any
		Retention         struct{ WhenScaled string } `json:"persistentVolumeClaimRetentionPolicy"`
	}
}

func (o object) String() string { return o.Kind + " " + o.Namespace + "/" + o.Name }

// is reports whether the object has a kind, written as KIND.GROUP, or KIND. for the core group.
func (o object) is(kind string) bool {
	group, _ := path.Split(o.APIVersion)
	return o.Kind+"."+strings.TrimSuffix(group, "/") == kind
}

// chain has a pod, followed by its controller and that one's controllers.
type chain []object

func (c chain) top() object { return c[len(c)-1] }

// Find returns the advice for the pods that use the claims. It has no steps if there are none.
func Find(ctx context.Context, kube kubectl.Caller, claims []kubectl.Claim) (Advice, error) {
	var advice Advice
	pods, seen := map[string][]kubectl.Pod{}, map[string]bool{}
	for _, claim := range claims {
		if _, isListed := pods[claim.Namespace]; !isListed {
			list, err := kubectl.List[kubectl.Pod](ctx, kube, claim.Namespace)
			if err != nil {
				return Advice{}, err
			}
			pods[claim.Namespace] = list
		}
		for _, pod := range pods[claim.Namespace] {
			if hasEnded := pod.Status.Phase == "Succeeded" || pod.Status.Phase == "Failed"; hasEnded || !pod.Uses(claim.Name) {
				continue
			}
			c, err := chainOf(ctx, kube, pod)
			if err != nil {
				return Advice{}, err
			}
			if key := c.key(); !seen[key] {
				seen[key] = true
				advice.add(c, isOwnedBy(claims, pod))
			}
		}
	}
	return advice, nil
}

// key is the same for all pods that one command stops.
func (c chain) key() string {
	if i := slices.IndexFunc(c, func(o object) bool { return o.is("Job.batch") }); i >= 0 {
		return c[i].String()
	}
	return c.top().String()
}

// isOwnedBy reports whether Kubernetes deletes one of the claims with a pod.
func isOwnedBy(claims []kubectl.Claim, pod kubectl.Pod) bool {
	return slices.ContainsFunc(claims, func(claim kubectl.Claim) bool {
		return slices.ContainsFunc(claim.OwnerReferences, func(owner kubectl.Fields) bool { return owner["uid"] == pod.UID })
	})
}

func chainOf(ctx context.Context, kube kubectl.Caller, pod kubectl.Pod) (chain, error) {
	c := chain{{APIVersion: "v1", Kind: "Pod", Meta: pod.Meta}}
	for range maxOwners {
		owners := c.top().OwnerReferences
		i := slices.IndexFunc(owners, func(owner kubectl.Fields) bool { return owner["controller"] == true })
		if i < 0 {
			break
		}
		apiVersion, kind, name := fmt.Sprint(owners[i]["apiVersion"]), fmt.Sprint(owners[i]["kind"]), fmt.Sprint(owners[i]["name"])
		group, version := path.Split(apiVersion)
		var owner object
		err := kubectl.Decode(ctx, kube, &owner, "get", "--namespace="+pod.Namespace, "--output=json", "--ignore-not-found", "--", kind+"."+version+"."+strings.TrimSuffix(group, "/"), name)
		if err != nil && !kubectl.IsForbidden(err) && !kubectl.LacksResource(err) {
			return nil, fmt.Errorf("cannot read the owner of %s: %w", c.top(), err)
		}
		if owner.Name == "" { // without its settings, no command is known to be safe
			return append(c, object{Kind: kind, Meta: kubectl.Meta{Namespace: pod.Namespace, Name: name}}), nil
		}
		c = append(c, owner)
	}
	return c, nil
}
