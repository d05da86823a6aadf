// Package run starts all child processes of the driver, except those of go-zfs.
//
// Commands run without a shell, in the C locale and in their own process group, which is
// killed when the context ends. Running commands are tracked so that monitoring can show a
// hung tool. Secrets are masked in logs and errors.
package run

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// maxStderrBytes limits how much stderr output an error keeps.
const maxStderrBytes = 4 << 10

// pipeGrace is how long to wait for EOF on the output pipes after a child process has
// exited. The pipes can stay open if the child started other processes.
const pipeGrace = 2 * time.Second

// Cmd describes a child process.
type Cmd struct {
	// Tool is the child's name. It is looked up in PATH unless Path is set.
	Tool string
	// Path optionally specifies the executable. The process still receives Tool as argv[0].
	Path string
	Args []string
	// Stdin is fed to the child; nil means the null device.
	Stdin []byte
	// InputFile replaces Stdin, and OutputFile receives the output that Run would return. Both can be nil.
	InputFile, OutputFile *os.File
	// Secrets are masked wherever they occur in Args or in the child's stderr.
	Secrets []string
	// SecretOptions have the form NAME=VALUE or NAME. Their values are masked, but not their names.
	SecretOptions []string
	// ExtraFiles become the child's descriptors 3 and up.
	ExtraFiles []*os.File
	// Env replaces the environment of this process, and Dir its working directory. Both are optional.
	Env []string
	Dir string
	// Stdout and Stderr receive the output as it arrives, without masking. Run and its error then
	// omit that output. After a failed write, the caller must end the context. Both can be nil.
	Stdout, Stderr io.Writer
	// EndsWithThread makes the kernel kill the child when the calling thread or this process ends.
	// It requires OnOwnThread.
	EndsWithThread bool
	// IsAlone gives the child a PID namespace, in which it finds no other process.
	IsAlone bool
	// Started optionally receives the child's process ID.
	Started func(pid int)
}

// Error describes a command that failed to start, was killed or exited with a non-zero
// status.
type Error struct {
	// Line is the command line, with secrets masked.
	Line string
	// Code is the exit status, or -1 when the child was killed or not started.
	Code int
	// Stderr is the end of the child's stderr, trimmed and with secrets masked.
	Stderr string
	// Err is the underlying error. It is the context's error if the context ended first.
	Err error
}

func (e *Error) Error() string {
	if missing, ok := errors.AsType[MissingError](e.Err); ok { // the arguments would only hide the remedy
		return missing.Error()
	}
	if e.Stderr != "" {
		lines := slices.Compact(strings.Split(e.Stderr, "\n")) // a tool that retries repeats its complaint
		return fmt.Sprintf("%s: %v: %s", e.Line, e.Err, strings.Join(lines, "\n"))
	}
	return fmt.Sprintf("%s: %v", e.Line, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// ExitCode returns the exit status in err. It returns 0 for nil and -1 if err has no exit
// status.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return -1
}

// Stderr returns the stderr output stored in err, or "".
func Stderr(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Stderr
	}
	return ""
}

// Child describes a running child process.
type Child struct {
	Tool, Verb string
	Line       string
	Since      time.Time
}

// An Observer is called after each child process exits or fails to start. It receives the
// command's context, which may have ended. It must not block.
type Observer func(ctx context.Context, c Child, err error)

// Runner starts child processes. It is safe for concurrent use.
type Runner struct {
	log       logrus.FieldLogger
	observers []Observer
	mu        sync.Mutex
	next      int
	live      map[int]Child
}

// New returns a Runner that logs each command at debug level and notifies the observers.
func New(log logrus.FieldLogger, observers ...Observer) *Runner {
	return &Runner{log: log, observers: observers, live: map[int]Child{}}
}

// Run runs the command and returns its stdout. Any error is an *Error.
//
// When ctx ends, Run kills the process group and waits for the group to exit. The returned
// error then wraps ctx's error. The wait has no time limit, because the caller must not
// release its locks while the process is still using resources. A caller that has to return
// on time should call Run through pkg/base/op.
func (r *Runner) Run(ctx context.Context, c Cmd) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, c.startError(err)
	}
	var stdout bytes.Buffer
	output := cmp.Or[io.Writer](c.Stdout, &stdout)
	if c.OutputFile != nil {
		output = c.OutputFile
	}
	k, err := r.start(ctx, c, c.input(), output)
	if err != nil {
		return nil, err
	}
	err = k.wait(ctx)
	if stdout.Len() > 0 {
		r.log.WithFields(logrus.Fields{"command": c.line(), "lines": bytes.Count(stdout.Bytes(), []byte("\n"))}).Debug("command output")
	}
	return stdout.Bytes(), err
}

// Track registers a running child process. When the process has exited, the caller must pass
// its result to the returned function. Track is exported so that the processes that go-zfs
// starts can be registered.
func (r *Runner) Track(ctx context.Context, tool, verb, line string) func(error) {
	child := Child{Tool: tool, Verb: verb, Line: line, Since: time.Now()}
	r.mu.Lock()
	id := r.next
	r.next++
	r.live[id] = child
	r.mu.Unlock()
	r.log.WithField("command", line).Debug("child started")
	return func(err error) {
		r.mu.Lock()
		delete(r.live, id)
		r.mu.Unlock()
		entry := r.log.WithFields(logrus.Fields{"command": line, "seconds": time.Since(child.Since).Seconds()})
		if err != nil {
			entry = entry.WithError(err)
		}
		entry.Debug("child ended")
		for _, observe := range r.observers {
			observe(ctx, child, err)
		}
	}
}

// Live returns the running child processes, oldest first.
func (r *Runner) Live() []Child {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]Child, 0, len(r.live))
	for _, c := range r.live {
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b Child) int { return a.Since.Compare(b.Since) })
	return list
}

// environment returns a copy of this process's environment in which the locale is set to C.
// Tools must not translate their error messages, because callers match on the English text.
func environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(kv string) bool {
		return strings.HasPrefix(kv, "LC_") || strings.HasPrefix(kv, "LANG")
	})
	return append(env, "LC_ALL=C")
}

// verb returns the first argument that is not an option or a path, such as "create" in "zfs
// create -u".
func verb(args []string) string {
	for _, a := range args {
		if !strings.HasPrefix(a, "-") && !strings.Contains(a, "/") {
			return a
		}
	}
	return ""
}
