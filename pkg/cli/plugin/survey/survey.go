// Package survey finds the problems of Tarn's pods and of their nodes, which no daemon can report about itself. It adds
// them to the output of `kubectl tarn status` and to the status page. It has no rules for hosts, pools or volumes.
package survey

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// readTimeout limits each list of nodes or events.
const readTimeout = time.Minute

// Result is the outcome of a survey.
type Result struct {
	// Problems is sorted with the worst first.
	Problems []Problem
	// Unread has a sentence for each source that could not be read, and that could therefore hide a problem or a cause.
	Unread []string
	// UnaskedNodes counts the ready node pods whose daemons were skipped because of maxAsked.
	UnaskedNodes int
}

// facts is all that the rules read.
type facts struct {
	*install.Installation
	// nodes has the nodes by name. It is nil if they could not be read.
	nodes  map[string]kubectl.Node
	events []kubectl.Event
	// answers has the answers of the pods that were asked, by name.
	answers map[string]answer
}

// Take examines an installation from install.FindWithWorkloads. Whatever it cannot read is in the result's Unread.
func Take(ctx context.Context, c *kubectl.Client, in *install.Installation) Result {
	f, failures := facts{Installation: in}, map[string]error{}
	maps.Copy(failures, in.UnreadWorkloads)
	nodes, err := list[kubectl.Node](ctx, c, "")
	if failures["nodes"] = err; err == nil {
		f.nodes = map[string]kubectl.Node{}
		for _, n := range nodes {
			f.nodes[n.Name] = n
		}
	}
	// Events only explain a problem, so a healthy installation does not need the right to list them.
	if len(f.examine()) > 0 {
		f.events, failures["events"] = list[kubectl.Event](ctx, c, in.Namespace, "--field-selector=type=Warning")
	}
	pods, unasked := f.podsToAsk()
	f.answers = askAll(ctx, c, pods)
	return Result{Problems: merge(f.examine()), Unread: append(unreadLists(failures), unreadPods(pods, f.answers)...), UnaskedNodes: unasked}
}

// Repeat is like Take, but first reads the pods of an installation again.
func Repeat(ctx context.Context, c *kubectl.Client, earlier *install.Installation) Result {
	all, err := install.FindWithWorkloads(ctx, c, earlier.Namespace)
	var in *install.Installation
	if err == nil {
		in, err = install.Choose(all, earlier.Driver)
	}
	if err != nil {
		return Result{Unread: []string{"Tarn's pods: " + err.Error()}}
	}
	return Take(ctx, c, in)
}

func list[T kubectl.Object](ctx context.Context, c *kubectl.Client, namespace string, flags ...string) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return kubectl.List[T](ctx, c, namespace, flags...)
}

// examine applies all rules. It lists causes before their effects.
func (f facts) examine() []finding {
	return slices.Concat(f.examineNodes(), f.examineWorkloads(), f.examinePods())
}

// unreadLists describes the errors of lists, which it takes by resource. Missing rights share one sentence.
func unreadLists(failures map[string]error) (unread []string) {
	var forbidden []string
	for _, resource := range slices.Sorted(maps.Keys(failures)) {
		switch err := failures[resource]; {
		case kubectl.IsForbidden(err):
			forbidden = append(forbidden, strings.TrimSuffix(resource, ".apps"))
		case err != nil:
			unread = append(unread, clip(err.Error()))
		}
	}
	if len(forbidden) == 0 {
		return unread
	}
	loss := "a missing pod or a failed node can go unnoticed"
	if slices.Equal(forbidden, []string{"events"}) {
		loss = "a problem can lack its cause"
	}
	return append(unread, fmt.Sprintf("%s, so %s: request the right to list them", strings.Join(forbidden, ", "), loss))
}

// lastWarning returns the message of the newest warning about an object, or "". The UID excludes the events of an
// earlier pod with the same name.
func (f facts) lastWarning(about kubectl.Meta) (message string) {
	var newest time.Time
	for _, e := range f.events {
		at := e.LastTimestamp
		if at.IsZero() {
			at = e.EventTime
		}
		if e.Type == "Warning" && e.InvolvedObject.UID == about.UID && !at.Before(newest) {
			newest, message = at, kubectl.PlainMessage(e.Message)
		}
	}
	return message
}
