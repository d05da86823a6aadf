package workloads

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/shell"
)

// Advice tells a user how to stop and start the workloads.
type Advice struct {
	// Notes names each workload and its manager, and the steps for which there is no command.
	Notes []string
	// MayDeleteClaims names the StatefulSets that delete their claims when they are scaled down, and the unreadable ones.
	MayDeleteClaims []string
	// The commands of pause run before those of stop, and those of resume after those of start.
	pause, stop, start, resume []step
}

// step has the words of a command.
type step []string

// object identifies the target of a step "kubectl -n NAMESPACE VERB KIND/NAME".
func (s step) object() string { return s[4] + " " + s[2] }

// Stop returns the lines that stop the workloads, and Start those that start them again. flags follow each kubectl and flux.
func (a Advice) Stop(flags []string) []string { return script(slices.Concat(a.pause, a.stop), flags) }

// Start is the inverse of Stop.
func (a Advice) Start(flags []string) []string {
	return script(slices.Concat(a.start, a.resume), flags)
}

// AlsoStarting adds the commands that start the workloads of an earlier advice, because the user may have stopped them
// since. It omits that advice's Jobs, which may be gone, and the workloads that have a present advice.
func (a Advice) AlsoStarting(earlier Advice) Advice {
	lasting := slices.DeleteFunc(slices.Clone(earlier.start), func(s step) bool {
		isOutdated := slices.ContainsFunc(a.start, func(present step) bool { return present.object() == s.object() })
		return isOutdated || strings.HasPrefix(s.object(), "job/")
	})
	a.start, a.resume = slices.Concat(lasting, a.start), slices.Concat(earlier.resume, a.resume)
	return a
}

// script joins the commands with &&, because a later one is only safe after the earlier ones.
func script(steps []step, flags []string) (lines []string) {
	for _, s := range steps {
		if line := shell.Quote(slices.Concat(s[:1], flags, s[1:])); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	for i := range max(0, len(lines)-1) {
		lines[i] += " &&"
	}
	return lines
}

func (a *Advice) add(c chain, ownsClaim bool) {
	if i := slices.IndexFunc(c, mayDeleteWhenScaled); i >= 0 {
		a.MayDeleteClaims = append(a.MayDeleteClaims, c[i].String())
	}
	top := c.top()
	m := managerOf(top.Meta)
	note := top.String()
	if m.name != "" {
		note += ", managed by " + m.name
	}
	stop, start := commandsFor(c)
	// A manager that is still running would set whenScaled back to Delete, perhaps while the pods are stopping.
	isUnsafe := ownsClaim || m.needsHand != "" && deletesWhenScaled(top)
	switch {
	case ownsClaim:
		note += ": its pod owns the claim, so stopping it deletes the claim: restore beside it with --as instead"
	case isUnsafe:
		note += ": " + m.needsHand + ", and set its whenScaled to Retain before you scale it down, or that deletes its claims"
	case len(stop) == 0:
		note += ": stop it in a way that keeps its claims, as its documentation describes"
	case m.needsHand != "":
		note += ": " + m.needsHand
	case top.is("Pod."):
		note += ": nothing recreates it, so keep its manifest"
	}
	if a.Notes = append(a.Notes, note); !isUnsafe && len(stop) > 0 {
		a.pause, a.resume = append(a.pause, m.pause...), append(a.resume, m.resume...)
		a.stop, a.start = append(a.stop, stop...), append(a.start, start...)
	}
}

func deletesWhenScaled(o object) bool { return o.Spec.Retention.WhenScaled == "Delete" }

func mayDeleteWhenScaled(o object) bool {
	isUnread := o.APIVersion == "" // see chainOf
	return deletesWhenScaled(o) || isUnread && o.Kind == "StatefulSet"
}

// commandsFor returns nothing for a kind that it does not know. It never scales the workload of an operator.
func commandsFor(c chain) (stop, start []step) {
	top := c.top()
	switch {
	case top.is("Deployment.apps"), top.is("ReplicaSet.apps"), top.is("StatefulSet.apps"):
		stop, start = []step{on(top, "scale", "--replicas=0")}, []step{on(top, "scale", fmt.Sprint("--replicas=", top.Spec.Replicas))}
		if wasStopped := top.Spec.Replicas == float64(0); wasStopped { // its pods are only ending
			return stop, nil
		}
		if deletesWhenScaled(top) {
			const policy = `{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"%s"}}}`
			stop, start = append([]step{patch(top, policy, "Retain")}, stop...), append(start, patch(top, policy, "Delete"))
		}
	case top.is("DaemonSet.apps"):
		const selector = `{"spec":{"template":{"spec":{"nodeSelector":{"tarn-csi.github.io/stopped":%s}}}}}`
		stop, start = []step{patch(top, selector, `"true"`)}, []step{patch(top, selector, "null")}
	case top.is("Job.batch"), top.is("CronJob.batch"):
		for _, o := range slices.Backward(c[1:]) {
			const suspend = `{"spec":{"suspend":%s}}`
			if o.Spec.Suspend != true {
				stop, start = append(stop, patch(o, suspend, "true")), append(start, patch(o, suspend, "false"))
			}
		}
	case top.is("Cluster.postgresql.cnpg.io"):
		stop, start = []step{on(top, "annotate", "--overwrite", "cnpg.io/hibernation=on")}, []step{on(top, "annotate", "--overwrite", "cnpg.io/hibernation=off")}
	case top.is("Pod."):
		stop = []step{on(top, "delete")}
	}
	return stop, start
}

// on returns a command of kubectl for an object. Only the resource of a custom kind needs its group.
func on(o object, verb string, args ...string) step {
	resource := strings.ToLower(o.Kind)
	if group, _, _ := strings.Cut(o.APIVersion, "/"); strings.Contains(group, ".") {
		resource += "." + group
	}
	return append(step{"kubectl", "-n", o.Namespace, verb, resource + "/" + o.Name}, args...)
}

func patch(o object, format, value string) step {
	return on(o, "patch", "--type=merge", "-p", fmt.Sprintf(format, value))
}
