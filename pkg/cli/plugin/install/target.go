package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/term"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// connectTimeout keeps a pod on a silent node from delaying the next pod for long. The user has logged in by then,
// because the pods have been listed.
const connectTimeout = time.Minute

// Target is a pod in which the user may run commands.
type Target struct {
	Pod    kubectl.Pod
	client *kubectl.Client
}

// Connect returns the first of several equivalent pods that answers. pods must not be empty.
func Connect(ctx context.Context, c *kubectl.Client, pods ...kubectl.Pod) (*Target, error) {
	var failures []error
	for _, p := range pods {
		if !IsRunning(p) {
			failures = append(failures, fmt.Errorf("pod %s is not running: see `kubectl -n %s describe pod %[1]s`", p.Name, p.Namespace))
			continue
		}
		t := &Target{Pod: p, client: c}
		limited, cancel := context.WithTimeout(ctx, connectTimeout)
		_, err := c.Output(limited, nil, t.exec(false, false, "remote")...)
		cancel()
		if err == nil {
			return t, nil
		}
		if kubectl.IsForbidden(err) {
			return nil, fmt.Errorf("you have no right to exec in the pods of namespace %s: request get on pods, and get and create on pods/exec\n%w", p.Namespace, err)
		}
		failures = append(failures, fmt.Errorf("cannot reach pod %s: %w", p.Name, err))
	}
	return nil, errors.Join(failures...)
}

// CheckSameCluster fails if kubectl no longer finds the pod. During a long command, the kubeconfig can be replaced
// by that of another cluster with the same name for its context.
func (t *Target) CheckSameCluster(ctx context.Context) error {
	now, err := kubectl.Get[kubectl.Pod](ctx, t.client, t.Pod.Namespace, t.Pod.Name)
	if err == nil && (now == nil || now.UID != t.Pod.UID) {
		return fmt.Errorf("context %q no longer has the same pod %s, so no claim was created: check your kubeconfig, and repeat the command", t.client.Context, t.Pod.Name)
	}
	return err
}

// Query runs a short tarn command that changes nothing, with a single call of kubectl, and returns its exit status.
// Unlike Run, it returns as soon as ctx ends, and does not interrupt the command.
func Query(ctx context.Context, c *kubectl.Client, p kubectl.Pod, stdout, stderr io.Writer, args ...string) (status int, err error) {
	return kubectl.CommandStatus(c.Run(ctx, nil, stdout, stderr, (&Target{Pod: p}).exec(false, false, args...)...))
}

// exec sets both switches explicitly, because a kuberc can change their defaults.
func (t *Target) exec(stdin, tty bool, args ...string) []string {
	return slices.Concat([]string{
		"exec", t.Pod.Name, "--namespace=" + t.Pod.Namespace, "--container=" + Container,
		fmt.Sprint("--stdin=", stdin), fmt.Sprint("--tty=", tty), "--", "/tarn",
	}, args)
}

// Run runs a tarn command, and returns its exit status. An error means that the result is unknown.
func (t *Target) Run(ctx context.Context, args []string, s podexec.Streams) (status int, err error) {
	console := podexec.Console{In: TerminalOf(s.In), Out: TerminalOf(s.Out), Err: TerminalOf(s.Err), Term: os.Getenv("TERM"), Zone: podexec.EncodeZone(time.Now())}
	err = t.client.Stream(func(r io.Reader, w io.Writer) (err error) {
		status, err = podexec.Call(ctx, r, w, podexec.Request{Args: args, Console: console}, s)
		return err
	}, t.exec(true, false, "remote")...)
	return status, err
}

// TerminalOf returns nil unless a reader or a writer is a terminal.
func TerminalOf(stream any) *podexec.Terminal {
	f, ok := stream.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return nil
	}
	columns, rows, err := term.GetSize(int(f.Fd()))
	if err != nil { // the input of a Windows console has no size
		return &podexec.Terminal{}
	}
	return &podexec.Terminal{Columns: columns, Rows: rows}
}
