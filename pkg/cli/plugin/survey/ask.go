package survey

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Each question starts a kubectl, so a survey limits their number, their concurrency and their total time.
const (
	maxAsked   = 32
	maxAsking  = 8
	askTimeout = 45 * time.Second
	// maxAnswerBytes limits the memory that a pod can claim.
	maxAnswerBytes = 1 << 20
)

// answer is the information from inside one pod.
type answer struct {
	// whyUnready is empty if the daemon is ready.
	whyUnready string
	// problems has the other problems of the daemon.
	problems []overview.Problem
	// lastLogLine belongs to the container that has crashed.
	lastLogLine     string
	execErr, logErr error
}

// podsToAsk returns the unready pods that can have an answer, and then the ready node pods. It also counts the ready
// pods that exceed maxAsked. The problems of ready routers and controllers are in the overview.
func (f facts) podsToAsk() (pods []kubectl.Pod, unasked int) {
	var ready []kubectl.Pod
	for _, p := range f.currentPods() {
		_, hasCrashed := crashed(p)
		isStale := p.Status.Conditions.Has("ContainersReady")
		switch {
		case isReady(p) && install.ComponentOf(p.Meta) == install.Node:
			ready = append(ready, p)
		case !isReady(p) && !isStale && len(missingImages(p)) == 0 && (hasCrashed || install.IsRunning(p)):
			pods = append(pods, p)
		}
	}
	pods = pods[:min(len(pods), maxAsked)]
	room := min(len(ready), maxAsked-len(pods))
	return append(pods, ready[:room]...), len(ready) - room
}

func askAll(ctx context.Context, c *kubectl.Client, pods []kubectl.Pod) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	list, slots := make([]answer, len(pods)), make(chan struct{}, maxAsking)
	var asking sync.WaitGroup
	for i, p := range pods {
		slots <- struct{}{}
		asking.Go(func() {
			list[i] = ask(ctx, c, p)
			<-slots
		})
	}
	asking.Wait()
	answers := map[string]answer{}
	for i, p := range pods {
		answers[p.Name] = list[i]
	}
	return answers
}

func ask(ctx context.Context, c *kubectl.Client, p kubectl.Pod) (a answer) {
	if install.IsRunning(p) {
		var err error
		a, err = askDaemon(ctx, c, p)
		a.execErr = err
	}
	if container, hasCrashed := crashed(p); hasCrashed && a.whyUnready == "" {
		var line, messages limitedBuffer
		a.logErr = withMessages(c.Run(ctx, nil, &line, &messages, append(logArgs(p, container), "--tail=1")...), &messages)
		a.lastLogLine = strings.TrimSpace(string(line))
	}
	return a
}

// askDaemon prefers `tarn status`, which on a node only reads the daemon's list. It needs the slower `tarn check` for
// the other components.
func askDaemon(ctx context.Context, c *kubectl.Client, p kubectl.Pod) (answer, error) {
	if install.ComponentOf(p.Meta) == install.Node {
		out, err := query(ctx, c, p, "status")
		if err != nil {
			return answer{}, err
		}
		return parseStatus(out)
	}
	out, err := query(ctx, c, p, "check")
	if err != nil {
		return answer{}, err
	}
	return parseCheck(out)
}

// query returns the JSON of a command. It accepts a failure with output, because a failed check sets the exit status.
func query(ctx context.Context, c *kubectl.Client, p kubectl.Pod, command string) ([]byte, error) {
	var out, messages limitedBuffer
	status, err := install.Query(ctx, c, p, &out, &messages, command, "--json")
	if err == nil && len(bytes.TrimSpace(out)) == 0 {
		err = fmt.Errorf("`tarn %s` has exited with status %d", command, status)
	}
	return out, withMessages(err, &messages)
}

func withMessages(err error, messages *limitedBuffer) error {
	if err == nil || len(*messages) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, bytes.TrimSpace(*messages))
}

// limitedBuffer refuses more than maxAnswerBytes.
type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxAnswerBytes {
		return 0, errors.New("the output is too long")
	}
	*b = append(*b, p...)
	return len(p), nil
}

// notReady is the reason with which a daemon reports the error of its readiness probe.
const notReady = "NotReady"

// add records one problem of the daemon. It accepts no unknown severity, because the severity decides the order.
func (a *answer) add(p overview.Problem) {
	if p.Severity != critical {
		p.Severity = warning
	}
	if p.Reason == notReady {
		a.whyUnready = strings.TrimSuffix(p.Message, ": see the daemon's log")
	}
	a.problems = append(a.problems, p)
}

func parseStatus(out []byte) (a answer, err error) {
	var status struct{ Problems []overview.Problem }
	if err := json.Unmarshal(out, &status); err != nil {
		return a, fmt.Errorf("cannot parse the output of `tarn status`: %w", err)
	}
	for _, p := range status.Problems {
		a.add(p)
	}
	return a, nil
}

// parseCheck takes the daemon's problems from the lines with a reason. It ignores the other checks, because a host
// can lack a protocol that no volume needs.
func parseCheck(out []byte) (a answer, err error) {
	var lines []struct {
		Name, Status, Found, Advice string
		Reasons                     []string
	}
	if err := json.Unmarshal(out, &lines); err != nil {
		return a, fmt.Errorf("cannot parse the output of `tarn check`: %w", err)
	}
	for _, l := range lines {
		text := strings.TrimSuffix(l.Found+": "+l.Advice, ": ")
		switch {
		case slices.Contains(l.Reasons, notReady):
			a.add(overview.Problem{Severity: critical, Reason: notReady, Summary: "not ready", Message: text})
		case len(l.Reasons) > 0:
			a.add(overview.Problem{Reason: l.Reasons[0], Summary: l.Name, Message: text})
		case l.Name == "daemon" && l.Status != "OK":
			err = errors.New(l.Found)
		}
	}
	return a, err
}

// unreadPods has at most one sentence for the daemons, and one for the logs.
func unreadPods(pods []kubectl.Pod, answers map[string]answer) (unread []string) {
	describe := func(source, right string, errOf func(answer) error) {
		var nodes []string
		var first error
		for _, p := range pods {
			if err := errOf(answers[p.Name]); err != nil {
				nodes, first = addName(nodes, nodeOf(p)), cmp.Or(first, err)
			}
		}
		if kubectl.IsForbidden(first) {
			first = errors.New("request " + right)
		}
		if first != nil {
			unread = append(unread, fmt.Sprintf("%s on %s: %s", source, volume.ShortList(nodes), clip(first.Error())))
		}
	}
	describe("the problems of the daemon", "get and create on pods/exec", func(a answer) error { return a.execErr })
	describe("the log of the crashed container", "get on pods/log", func(a answer) error { return a.logErr })
	return unread
}
