package kubectl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// ErrNoContext means that there is no kubeconfig, or that it has no current context.
var ErrNoContext = errors.New("kubectl has no current context: set KUBECONFIG, or pass --kubeconfig or --context")

// Error is a failure of kubectl.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string {
	return cmp.Or(e.Message, fmt.Sprint("kubectl has exited with status ", e.Status))
}

const (
	commandFailed = "command terminated with exit code"
	// kubectl starts its message with one of these texts if a request gets no answer.
	refused      = "The connection to the server "
	notConnected = "Unable to connect to the server: "
)

// rpcPrefix matches the text that gRPC puts before the message of an error.
var rpcPrefix = regexp.MustCompile(`rpc error: code = (\w+) desc =(?: (.))?`)

// PlainMessage removes gRPC's prefixes from a message of Kubernetes, which quotes the errors of CSI drivers and
// container runtimes with them. Only an error without a description keeps the name of its code.
func PlainMessage(text string) string {
	for rpcPrefix.MatchString(text) {
		text = rpcPrefix.ReplaceAllStringFunc(text, func(prefix string) string {
			parts := rpcPrefix.FindStringSubmatch(prefix)
			return cmp.Or(parts[2], parts[1])
		})
	}
	return text
}

func mentions(err error, text string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && strings.Contains(e.Message, text)
}

// IsForbidden reports whether the user lacks the right for a call.
func IsForbidden(err error) bool {
	return mentions(err, "(Forbidden)") || mentions(err, " is forbidden")
}

func isUnreachable(err error) bool { return mentions(err, refused) || mentions(err, notConnected) }

// cannotRead names the object of a failed call, unless the failure has nothing to do with that object.
func cannotRead(action string, err error) error {
	if isUnreachable(err) {
		return err
	}
	return fmt.Errorf("cannot %s: %w", action, err)
}

// LacksResource reports whether a call has failed because the cluster has no such kind of object.
func LacksResource(err error) bool { return mentions(err, "doesn't have a resource type") }

// IsExisting reports whether an object could not be created because its name is taken.
func IsExisting(err error) bool { return mentions(err, "(AlreadyExists)") }

// IsConflict reports whether a change has failed because the object has changed since it was read.
func IsConflict(err error) bool { return mentions(err, "(Conflict)") }

// CommandStatus separates the exit status of a command in a pod from a failure of `kubectl exec` itself.
func CommandStatus(err error) (int, error) {
	if e, ok := errors.AsType[*Error](err); ok && mentions(err, commandFailed) {
		return e.Status, nil
	}
	return 0, err
}

var errorPrefixes = []string{"Error from server", "error: ", commandFailed, refused, notConnected}

// errorFilter keeps the lines that start with one of errorPrefixes. It forwards all other text at once,
// because a prompt has no end of line.
type errorFilter struct {
	rest       io.Writer
	kept, line string
	forwarding bool
}

func (f *errorFilter) Write(p []byte) (int, error) {
	for part := range strings.Lines(string(p)) {
		f.line += part
		mayMatch := func(prefix string) bool {
			return strings.HasPrefix(f.line, prefix) || strings.HasPrefix(prefix, f.line)
		}
		if f.forwarding = f.forwarding || !slices.ContainsFunc(errorPrefixes, mayMatch); f.forwarding {
			if _, err := io.WriteString(f.rest, f.line); err != nil {
				return 0, err
			}
			f.line = ""
		}
		if strings.HasSuffix(part, "\n") {
			f.kept, f.line, f.forwarding = f.kept+f.line, "", false
		}
	}
	return len(p), nil
}

// explain adds the kept lines to the result of a process.
func (f *errorFilter) explain(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return &Error{exit.ExitCode(), PlainMessage(strings.TrimSpace(f.kept + f.line))}
	}
	// A browser that a credential plugin has opened can keep stderr open after kubectl has succeeded.
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("cannot run kubectl: %w", err)
	}
	_, err = io.WriteString(f.rest, f.kept+f.line)
	return err
}
