// Package kubectl runs the user's kubectl. It has no API client, and reads no credentials.
package kubectl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

const (
	// callTimeout leaves the user time to log in.
	callTimeout = 5 * time.Minute
	// exitTimeout limits the wait for a kubectl whose work is done.
	exitTimeout = 3 * time.Second
)

// Client runs kubectl with the same global flags each time.
type Client struct {
	// Flags holds global flags other than --context and --namespace.
	Flags []string
	// Context is the name of the context. Pin sets it if it is empty.
	Context string
	// Terminal is the input of credential plugins. It can be nil.
	Terminal io.Reader
	// Messages receives warnings, and the prompts of credential plugins.
	Messages io.Writer
	// Interrupts is the channel on which this process receives os.Interrupt.
	Interrupts chan<- os.Signal
}

// Pin fixes the context, so that `kubectl config use-context` in another window cannot redirect later calls.
// It returns the context's namespace, or "" if there is no context.
func (c *Client) Pin(ctx context.Context) (string, error) {
	var config struct {
		Current  string `json:"current-context"`
		Contexts []struct {
			Name    string
			Context struct{ Namespace string }
		}
	}
	if err := Decode(ctx, c, &config, "config", "view", "--output=json"); err != nil {
		return "", fmt.Errorf("cannot read the kubeconfig: %w", err)
	}
	if c.Context = cmp.Or(c.Context, config.Current); c.Context == "" {
		return "", nil
	}
	for _, entry := range config.Contexts {
		if entry.Name == c.Context {
			return cmp.Or(entry.Context.Namespace, "default"), nil
		}
	}
	return "", fmt.Errorf("context %q does not exist: see `kubectl config get-contexts`", c.Context)
}

func (c *Client) command(ctx context.Context, args []string) *exec.Cmd {
	flags := slices.Clone(c.Flags)
	if c.Context != "" {
		flags = append(flags, "--context="+c.Context)
	}
	cmd := exec.CommandContext(ctx, "kubectl", append(flags, args...)...) //nolint:forbidigo // pkg/base/run needs Linux
	cmd.WaitDelay = exitTimeout
	return cmd
}

// Run runs kubectl until it exits or ctx ends. Its own error messages go into an *Error instead of stderr.
func (c *Client) Run(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer, args ...string) error {
	cmd, filter := c.command(ctx, args), &errorFilter{rest: stderr}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, filter
	err := filter.explain(cmd.Run())
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("kubectl did not finish: %w", ctx.Err())
	case isUnreachable(err) && c.Context == "":
		return fmt.Errorf("cannot reach a cluster, and %w\n%w", ErrNoContext, err)
	case isUnreachable(err):
		return fmt.Errorf("cannot reach the cluster of context %q: %w", c.Context, err)
	}
	return err
}

// Output returns the output of a short call. stdin can be nil.
func (c *Client) Output(ctx context.Context, stdin io.Reader, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var out bytes.Buffer
	err := c.Run(ctx, cmp.Or(stdin, c.Terminal), &out, c.Messages, args...)
	return out.Bytes(), err
}

// Caller makes short calls of kubectl. *Client implements it.
type Caller interface {
	Output(ctx context.Context, stdin io.Reader, args ...string) ([]byte, error)
}

// Decode parses the JSON output of a call. It leaves into unchanged if there is no output.
func Decode(ctx context.Context, c Caller, into any, args ...string) error {
	out, err := c.Output(ctx, nil, args...)
	if err != nil || len(bytes.TrimSpace(out)) == 0 {
		return err
	}
	return json.Unmarshal(out, into)
}

// Get returns an object, or nil if it does not exist. namespace is empty for an object of the whole cluster.
func Get[T Object](ctx context.Context, c Caller, namespace, name string, flags ...string) (*T, error) {
	var kind T
	var found *T
	args := slices.Concat([]string{"get", kind.resource(), "--namespace=" + namespace, "--output=json", "--ignore-not-found"}, flags, []string{"--", name})
	if err := Decode(ctx, c, &found, args...); err != nil {
		return nil, cannotRead("get "+kind.resource()+" "+name, err)
	}
	return found, nil
}

// List returns the objects of a namespace, or objects of the whole cluster. flags can hold selectors.
func List[T Object](ctx context.Context, c Caller, namespace string, flags ...string) ([]T, error) {
	var kind T
	var list struct{ Items []T }
	if err := Decode(ctx, c, &list, append([]string{"get", kind.resource(), "--namespace=" + namespace, "--output=json"}, flags...)...); err != nil {
		return nil, cannotRead("list "+kind.resource(), err)
	}
	return list.Items, nil
}
