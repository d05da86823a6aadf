// Package demo implements tarn demo. It acts as a csi.v0 orchestrator for a temporary daemon
// on a temporary pool. The daemon has its own instance name, socket, key and iSCSI port, so it
// does not affect other daemons on the host.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
)

// stepTimeout is long enough for an emulated CPU, and for the grace period of an NFS server.
const stepTimeout = 5 * time.Minute

var errInterrupted = errors.New("the demo was interrupted")

// action is a task that the demo prints as one line. do returns the text for the end of that
// line.
type action struct {
	name string
	do   func(context.Context) (string, error)
}

// step is an action and an optional second action that undoes the first. The second action
// must work even if the first has failed.
type step struct{ forward, back action }

// tour runs and prints steps.
type tour struct {
	out      io.Writer
	printErr error
	count    int
}

// Run takes a volume of each kind from creation to deletion and prints a line per step. If a
// step fails or ctx ends, Run still removes everything that it has created.
func Run(ctx context.Context, runner *run.Runner, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("cannot create a pool without root: run the demo with sudo")
	}
	start, t := time.Now(), &tour{out: out}
	h, err := newHost(runner)
	if err != nil {
		return err
	}
	if h.cfg.Protocols, err = t.usableProtocols(ctx, h); err != nil {
		return err
	}
	d := &daemon{host: h}
	err = t.within(ctx, "host", []step{
		{action{"make a directory", h.createDir}, action{"nothing is left", h.removeDir}},
		{action{"make a pool on a file", h.createPool}, action{"destroy the pool", h.destroyPool}},
		{action{"start tarn serve", d.start}, action{"stop tarn serve", d.stop}},
	}, func() error {
		for _, v := range volumes() {
			if !h.cfg.Serves(v.parameters["protocol"]) {
				continue
			}
			w := walk{daemon: d, volume: v, dir: filepath.Join(h.dir, v.label)}
			if err := t.within(ctx, v.label, w.steps(), func() error { return nil }); err != nil {
				return err
			}
		}
		return nil
	})
	switch {
	case err == nil:
		t.printf("\n%d steps in %.1f s: volumes were provisioned, exported, mounted, written, read back and deleted on real ZFS.\n", t.count, time.Since(start).Seconds())
	case !errors.Is(err, errInterrupted) && d.log.Len() > 0:
		t.printf("--- the daemon's log\n%s---\n", &d.log)
	}
	return errors.Join(err, t.printErr)
}

// usableProtocols returns the protocols that the host can both serve and mount. It prints why
// it skips the other protocols.
func (t *tour) usableProtocols(ctx context.Context, h *host) ([]string, error) {
	var usable []string
	for _, protocol := range h.cfg.Protocols {
		cfg := h.cfg
		cfg.Protocols, cfg.Pools = []string{protocol}, nil
		failed := slices.DeleteFunc(check.New(cfg, h.runner).Run(ctx), func(f check.Finding) bool {
			return f.Status != check.Fail || f.Name == "boot order" // irrelevant for a temporary pool
		})
		if ctx.Err() != nil {
			return nil, errInterrupted
		}
		for _, f := range failed {
			t.printf("skip %8s %-11s %-26s %s: %s\n", "", protocol, f.Name, f.Found, f.Advice)
		}
		if len(failed) == 0 {
			usable = append(usable, protocol)
		}
	}
	if len(usable) == 0 {
		return nil, errors.New("this host can use neither NFS nor iSCSI: follow the advice above for one of them")
	}
	return usable, nil
}

// within runs the steps and then body. Afterwards it undoes each step that has started,
// in reverse order.
func (t *tour) within(ctx context.Context, subject string, steps []step, body func() error) error {
	if ctx.Err() != nil {
		return errInterrupted
	}
	if len(steps) == 0 {
		return body()
	}
	err := t.perform(ctx, subject, steps[0].forward)
	if err == nil {
		err = t.within(ctx, subject, steps[1:], body)
	}
	if steps[0].back.do != nil {
		err = errors.Join(err, t.perform(ctx, subject, steps[0].back))
	}
	return err
}

// perform finishes an action even if ctx ends, so that the cleanup starts from a known state.
func (t *tour) perform(ctx context.Context, subject string, a action) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	start, mark := time.Now(), "ok"
	detail, err := a.do(ctx)
	if err != nil {
		mark, detail, err = "FAIL", "", fmt.Errorf("%s: %s: %w", subject, a.name, err)
	}
	t.count++
	t.printf("%s\n", strings.TrimSpace(fmt.Sprintf("%-4s %6.2fs  %-11s %-26s %s", mark, time.Since(start).Seconds(), subject, a.name, detail)))
	return err
}

// printf prints to t.out. It saves a write error in t.printErr instead of returning it,
// because a closed terminal must not stop the cleanup.
func (t *tour) printf(format string, args ...any) {
	if t.printErr == nil {
		_, t.printErr = fmt.Fprintf(t.out, format, args...)
	}
}
