// Package zfs reads and changes datasets, snapshots and their properties. It reports
// conditions such as ErrNotExist and ErrBusy, which pkg/controller handles.
//
// The package uses the go-zfs library only to destroy datasets and to set single properties.
// All other commands go through pkg/base/run, because go-zfs is unsuitable for them. The library
// runs an extra `zfs list`, splits values at tabs and newlines, and omits property sources.
// It also reports success when asked to create a dataset that already exists.
//
// Some frequent requests can bypass zfs(8); see Client.UseModule.
package zfs

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	gozfs "github.com/mistifyio/go-zfs/v4"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// killGrace is how long go-zfs waits after SIGTERM before it kills a child process.
const killGrace = 5 * time.Second

// Runner starts child processes. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
	Pipe(ctx context.Context, from, to run.Cmd) ([]byte, error)
	// Track registers a child process that go-zfs starts.
	Track(ctx context.Context, tool, verb, line string) func(error)
}

// Client runs ZFS commands on this host.
type Client struct {
	run Runner
	// library holds the time limits of the commands that go-zfs runs.
	library gozfs.Runner
	// module is nil until UseModule is called.
	module module
	// events is the last reading of the event queue, or nil.
	events atomic.Pointer[eventReading]
}

// New returns a client. The timeout applies to the commands that go-zfs runs, because that
// library does not accept a context.
//
// New sets the environment variable LC_ALL=C for the whole process. The variable makes zfs print
// untranslated error messages, which this package needs to recognize the errors.
func New(r Runner, timeout time.Duration) (*Client, error) {
	if err := os.Setenv("LC_ALL", "C"); err != nil {
		return nil, err
	}
	return &Client{run: maskingRunner{r}, library: gozfs.Runner{Timeout: timeout, Grace: killGrace}}, nil
}

// zfs runs zfs(8) with args and returns the output. The remaining arguments are the names of
// the affected datasets, which are needed to classify an error.
func (c *Client) zfs(ctx context.Context, args []string, name string, others ...string) (string, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: args})
	return string(out), classify(err, name, others...)
}

// viaLibrary runs a go-zfs call with the same tracking, failpoint and error classification
// as other commands.
func (c *Client) viaLibrary(ctx context.Context, verb, name string, call func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ended, err := failpoint.Begin(ctx, failpoint.Child, "zfs "+verb)
	if err != nil {
		return err
	}
	defer ended()
	done := c.run.Track(ctx, "zfs", verb, "zfs "+verb+" "+name)
	// go-zfs has one timeout for the process, and reads it when a command starts. So two clients can
	// get each other's timeout only if both start a command through the library at the same instant.
	gozfs.SetRunner(&c.library)
	err = call()
	done(err)
	return classify(err, name)
}
