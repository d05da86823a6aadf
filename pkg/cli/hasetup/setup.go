// Package hasetup implements tarn ha setup, which configures DRBD, corosync, SBD, Pacemaker and Tarn
// on one host of a pair. It plans all steps before it changes anything, and omits those that
// are done. It never overwrites data, keys or another cluster.
package hasetup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/protect/ha/writecache"
)

const (
	// stepTimeout limits each command and each wait.
	stepTimeout = 5 * time.Minute
	// dialTimeout is long enough for a starved machine at either end.
	dialTimeout = 15 * time.Second
)

// Options holds the command's flags.
type Options struct {
	DryRun bool
	// SplitDisks changes a stopped cluster from the joined layout to a resource for each disk.
	SplitDisks bool
	// Confirm is called after the steps are printed. The setup ends unless it returns nil.
	Confirm func(context.Context) error
}

// setup is one run of the command. Tests replace its access to the host.
type setup struct {
	Options
	values
	cfg config.Config
	out io.Writer
	// next tells the user what remains to do. A step can change it.
	next string
	// rewritten lists the templates of the files that this run changes.
	rewritten []string

	root      string
	hostname  string
	addresses []netip.Addr
	runner    pacemaker.Runner
	lookPath  func(tool string) (string, error)
	// disableCache is writecache.Disable, and sectorBytes is fitness.SectorBytes.
	disableCache func(disk string) (changed bool, err error)
	sectorBytes  func(disk string) (int, error)
	// answers reports whether a host accepts connections at an address.
	answers func(ctx context.Context, address string) bool
}

// step is a change to the host.
type step struct {
	text string
	do   func(context.Context) error
}

// Run sets up this machine.
func Run(ctx context.Context, o Options, runner pacemaker.Runner, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("cannot set up this machine without root: run the command with sudo")
	}
	hostname, nameErr := os.Hostname()
	program, programErr := os.Executable()
	addresses, addressErr := check.InterfaceAddresses()
	if err := errors.Join(nameErr, programErr, addressErr); err != nil {
		return err
	}
	s := &setup{
		Options: o, values: values{Program: program}, out: out,
		root: "/", hostname: hostname, addresses: addresses, runner: runner, lookPath: exec.LookPath, answers: answers,
		disableCache: writecache.Disable, sectorBytes: fitness.SectorBytes,
	}
	return s.run(ctx)
}

func answers(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}

func (s *setup) run(ctx context.Context) error {
	steps, err := s.plan(ctx)
	if err != nil {
		return err
	}
	var list strings.Builder
	for i, step := range steps {
		fmt.Fprintf(&list, "%d. %s\n", i+1, step.text)
	}
	if s.DryRun {
		list.WriteString("Nothing was changed, because of --dry-run.\n")
	}
	if _, err := io.WriteString(s.out, list.String()); err != nil || s.DryRun {
		return err
	}
	if err := s.Confirm(ctx); err != nil {
		return err
	}
	for i, step := range steps {
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("step %d failed: %w; the command is safe to repeat", i+1, err)
		}
		if _, err := fmt.Fprintf(s.out, "Step %d is done.\n", i+1); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(s.out, s.next)
	return err
}

func (s *setup) plan(ctx context.Context) (steps []step, err error) {
	description, err := s.descriptionSteps()
	if err != nil {
		return nil, err
	}
	if s.Self, s.Peer, err = s.Pair(s.hostname); err != nil {
		return nil, err
	}
	s.ManagesNFS = s.Cluster.ManagesNFS(s.cfg)
	if err := errors.Join(s.checkHost(ctx), s.chooseLayout(ctx)); err != nil {
		return nil, err
	}
	keys, keyErr := s.keySteps(ctx)
	disks, diskErr := s.diskSteps()
	files, fileErr := s.fileSteps(ctx)
	if err := errors.Join(keyErr, diskErr, fileErr); err != nil {
		return nil, err
	}
	upkeep, err := s.upkeepSteps()
	return slices.Concat(s.cacheSteps(), keys, description, files, s.startSteps(!s.isRunning(ctx)), upkeep, disks, []step{s.lastStep()}), err
}

func (s *setup) isFirst() bool { return s.Self.Name == s.Hosts[0].Name }

func (s *setup) hasAddress(address string) bool {
	return slices.ContainsFunc(s.addresses, func(a netip.Addr) bool { return a.String() == address })
}

func (s *setup) path(name string) string { return filepath.Join(s.root, name) }

func (s *setup) exists(name string) bool {
	_, err := os.Stat(s.path(name))
	return err == nil
}

func (s *setup) command(tool string, args ...string) step {
	return step{tool + " " + strings.Join(args, " "), func(ctx context.Context) error { return s.do(ctx, tool, args...) }}
}

func (s *setup) do(ctx context.Context, tool string, args ...string) error {
	_, err := s.output(ctx, tool, args...)
	return err
}

func (s *setup) output(ctx context.Context, tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	c := run.Cmd{Tool: tool, Args: args}
	// Debian also enables each unit's SysV script, and reloads systemd twice for it despite --no-reload. That takes
	// minutes on a starved host. Disabling must still reach the script, because a package upgrade starts an enabled one.
	if tool == "systemctl" && args[0] == "enable" {
		c.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMCTL_SKIP_SYSV=1")
	}
	out, err := s.runner.Run(ctx, c)
	return string(out), err
}

func (s *setup) drbdadm(ctx context.Context, args ...string) error {
	return s.do(ctx, "drbdadm", s.Layout().Args(args...)...)
}

// await repeats a check until it passes. After stepTimeout, it returns the last error.
func await(ctx context.Context, check func() error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for range (retry.Backoff{First: 500 * time.Millisecond, Max: 3 * time.Second}).Attempts(ctx) {
		if err = check(); err == nil {
			break
		}
	}
	return err
}
