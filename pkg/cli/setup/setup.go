// Package setup implements tarn init, which configures a host and starts Tarn's systemd unit.
// It plans all steps before it changes anything, and omits the steps that are already done.
package setup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// stepTimeout limits each command, and the wait for the daemon.
const stepTimeout = 3 * time.Minute

// Options holds the command's flags. If a value is empty, the command asks for it or uses the
// default.
type Options struct {
	// Pool is a ZFS pool, a parent dataset or NAME=PARENT.
	Pool                               string
	Mode                               string
	Addresses, Protocols, NodeNetworks []string
	// LocalOnly sets up a host that serves only its own pods, and so needs no address.
	LocalOnly bool
	// Yes accepts the pool and the address that were found, if there is only one of each.
	Yes    bool
	DryRun bool
	// FixGroups and RaiseThreads answer the questions whether to disable manage-gids, and whether
	// to give the NFS server more threads. If one is nil, the command may ask.
	FixGroups, RaiseThreads *bool
	// NewPools lists pools whose parent must be created although they could also arrive by replication.
	NewPools []string
	// Terminal is true if the answers come from a terminal.
	Terminal bool
}

// setup is one run of the command. Tests replace its access to the host.
type setup struct {
	Options
	in  *bufio.Reader
	out io.Writer
	// asked is true after the first question.
	asked bool

	file      string
	nfs       nfsd.Server
	execute   func(context.Context, run.Cmd) ([]byte, error)
	check     func(context.Context, config.Config) []check.Finding
	addresses func() ([]netip.Addr, error)
	examine   func(ctx context.Context, parent, driver string) (obstacle, error)
	compare   func(context.Context, config.Config) ([]string, error)
	waitReady func(context.Context, config.Config) error
}

// step is a change to the host.
type step struct {
	text string
	do   func(context.Context) error
}

// Run sets up the host. It reads the answers to its questions from in.
func Run(ctx context.Context, o Options, runner check.Runner, in io.Reader, out io.Writer) error {
	if os.Geteuid() != 0 {
		return errors.New("cannot set up this host without root: run the command with sudo")
	}
	s := &setup{Options: o, in: bufio.NewReader(in), out: out, file: config.DefaultFile, nfs: nfsd.Server(nfsd.HostPaths), execute: runner.Run, addresses: check.InterfaceAddresses}
	datasets, err := zfs.New(runner, stepTimeout)
	if err != nil {
		return err
	}
	s.examine = parents{datasets, s.output}.examine
	s.check = func(ctx context.Context, cfg config.Config) []check.Finding {
		checker := check.New(cfg, runner)
		return slices.Concat(checker.Keys(), []check.Finding{check.Configuration(s.compare(ctx, cfg))}, checker.Run(ctx))
	}
	s.compare = client.CompareWithDaemon
	s.waitReady = func(ctx context.Context, cfg config.Config) error {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		conn, err := client.ConnectWhenReady(ctx, cfg)
		if err != nil {
			return fmt.Errorf("%w: see `journalctl -u tarn`", err)
		}
		return conn.Close()
	}
	return s.run(ctx)
}

func (s *setup) run(ctx context.Context) error {
	file, err := s.configure(ctx)
	if err != nil {
		return err
	}
	steps, err := s.plan(ctx, file)
	if err != nil {
		return err
	}
	for i, step := range steps {
		if _, err := fmt.Fprintf(s.out, "%d. %s\n", i+1, step.text); err != nil {
			return err
		}
		if s.DryRun {
			continue
		}
		if err := step.do(ctx); err != nil {
			return err
		}
	}
	result := "Tarn is running. Its configuration is " + s.file + ".\nNext: " + nextStep(file.current)
	if s.DryRun {
		result = "Nothing was changed, because of --dry-run."
	}
	_, err = fmt.Fprintln(s.out, result)
	return err
}

// nextStep returns what the administrator does after the setup.
func nextStep(cfg config.Config) string {
	if len(cfg.Hosts) > 0 && cfg.HasPools() {
		return "save the keys with `tarn keys save`, where `tarn machines` runs."
	}
	if cfg.LocalOnly {
		return "point your orchestrator at " + cfg.Endpoint + "."
	}
	switch cfg.Mode {
	case config.Controller:
		return "add this host to the chart's value hosts, and run `tarn join` with a token from `tarn machines invite`."
	case config.Node:
		return "point your orchestrator at " + cfg.Endpoint + "."
	}
	return "test this host with `tarn demo`, then point your orchestrator at " + cfg.Endpoint + "."
}

// configure returns the configuration file with the settings that the flags and the answers add.
func (s *setup) configure(ctx context.Context) (*settings, error) {
	file, err := readSettings(s.file)
	if err != nil {
		return nil, err
	}
	if err := file.apply(s.Options); err != nil || file.configured {
		return file, err
	}
	return file, s.interview(ctx, file)
}

func (s *setup) plan(ctx context.Context, file *settings) ([]step, error) {
	cfg, err := file.load()
	if err != nil {
		return nil, err
	}
	steps, err := s.repairs(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := s.checkParents(ctx, cfg, file.configured); err != nil {
		return nil, err
	}
	key, err := s.keySteps(ctx, cfg)
	if err != nil {
		return nil, err
	}
	nfs, err := s.nfsServerSteps(ctx, cfg)
	if err != nil {
		return nil, err
	}
	steps = slices.Concat(nfs, steps, s.newParents(cfg), key)
	if file.added != "" {
		lines := strings.ReplaceAll("\n"+strings.TrimSpace(file.added), "\n", "\n     ")
		steps = append(steps, step{"Add to " + s.file + ":" + lines, func(context.Context) error {
			return errors.Join(atomicfile.MkdirAll(filepath.Dir(s.file), 0o755), atomicfile.Replace(s.file, []byte(file.text()), 0o644))
		}})
	}
	outdated, _ := s.compare(ctx, cfg) // the final check reports a daemon that does not answer
	unit, err := s.unitSteps(ctx, cfg, file.added != "" || len(key) > 0 || len(outdated) > 0)
	verify := step{"tarn check", func(ctx context.Context) error {
		return s.report(slices.DeleteFunc(slices.Clone(s.check(ctx, cfg)), func(f check.Finding) bool { return f.Status == check.OK }))
	}}
	return append(append(steps, unit...), verify), err
}

func (s *setup) newParents(cfg config.Config) (steps []step) {
	for _, p := range cfg.Pools {
		if cfg.Replicates() && slices.Contains(s.NewPools, p.Name) {
			steps = append(steps, s.command("zfs", "create", "-p", p.Parent))
		}
	}
	return steps
}

// report prints findings and returns an error if a check has failed.
func (s *setup) report(findings []check.Finding) error {
	if err := check.Print(s.out, findings); err != nil || check.Worst(findings) != check.Fail {
		return err
	}
	return errors.New("this host is not ready: follow the advice of each FAIL line and run `tarn init` again; to use only one protocol, pass --protocols")
}

// repairs checks the host and returns the steps that correct the failed checks. It returns an
// error if a failed check needs the administrator.
func (s *setup) repairs(ctx context.Context, cfg config.Config) ([]step, error) {
	var steps []step
	var blocking []check.Finding
	for _, f := range s.check(ctx, cfg) {
		kind, subject, _ := strings.Cut(f.Name, " ")
		switch {
		case f.Status != check.Fail:
		case f.Name == "nfs server":
			steps = append(steps, s.enable("--now", "nfs-server"))
		case f.Name == "iscsid":
			steps = append(steps, s.enable("--now", "iscsid"))
		case kind == "parent" && f.Advice == "zfs create "+subject:
			steps = append(steps, s.command("zfs", "create", "-p", subject))
		case kind == "instance" && len(cfg.Pools) == 0: // this check is repeated after the pool is chosen
		case slices.Contains([]string{"mountd", "portal", "configfs", "chap", "encryption", "volumes", "kms"}, kind), strings.Contains(f.Name, "exports of "):
			// These checks can fail until init has created the key and started the units. They do not block
			// the setup, and init repeats them at the end.
		default:
			blocking = append(blocking, f)
		}
	}
	return steps, errors.Join(ctx.Err(), s.report(blocking))
}

// keySteps returns the step that creates a missing master key. It refuses if a pool may have
// used another master key, because the nodes' keys and sessions depend on that key.
func (s *setup) keySteps(ctx context.Context, cfg config.Config) ([]step, error) {
	if cfg.Mode == config.Node || !cfg.NeedsCHAPKey() || cfg.MasterKeySecret != "" {
		return nil, nil
	}
	if _, err := chap.ReadKey(cfg.MasterKeyFile); !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	zvols, err := s.output(ctx, "zfs", "get", "-H", "-t", "volume", "-s", "inherited", "-o", "name", volume.PropDriver)
	if err != nil {
		return nil, err
	}
	imported, err := s.importedPools(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range cfg.Pools {
		if p.CHAP == volume.CHAPDerived && cfg.HasMovablePools() && !slices.Contains(imported, zfs.PoolOf(p.Parent)) {
			return nil, fmt.Errorf("cannot create a master key: pool %s is on another host, and all hosts of a pool need the same key: copy the master key of that host to %s", p.Name, cfg.MasterKeyFile)
		}
		if p.CHAP == volume.CHAPDerived && strings.Contains("\n"+zvols, "\n"+p.Parent+"/") {
			return nil, fmt.Errorf("%s has iSCSI or NVMe volumes, but the master key %s is missing: restore the file, or run `tarn key --create --master-key-file %[2]s` and give every node a new key", p.Parent, cfg.MasterKeyFile)
		}
	}
	return []step{{"Create the master key " + cfg.MasterKeyFile + ". Back up this file.", func(context.Context) error {
		_, err := chap.CreateKey(cfg.MasterKeyFile)
		return err
	}}}, nil
}

// unitSteps returns the steps that enable and start tarn.service. A running daemon is
// restarted only if changed is set, which means that its configuration or master key changes.
func (s *setup) unitSteps(ctx context.Context, cfg config.Config, changed bool) ([]step, error) {
	out, err := s.output(ctx, "systemctl", "show", "--property=LoadState,ActiveState,UnitFileState", "tarn.service")
	if err != nil {
		return nil, fmt.Errorf("cannot query systemd: %w: on a host without systemd, run `tarn serve` instead", err)
	}
	state := strings.Fields(out)
	if !slices.Contains(state, "LoadState=loaded") {
		return nil, errors.New("tarn.service is missing or masked: install Tarn's package, or see `systemctl status tarn`")
	}
	var steps []step
	if !slices.Contains(state, "UnitFileState=enabled") {
		steps = append(steps, s.enable("tarn"))
	}
	if changed || !slices.Contains(state, "ActiveState=active") {
		steps = append(steps, s.command("systemctl", "restart", "tarn"))
	}
	if cfg.HasMovablePools() {
		return steps, nil // a standby host is not ready until it gets a pool
	}
	return append(steps, step{"Wait until Tarn is ready.", func(ctx context.Context) error { return s.waitReady(ctx, cfg) }}), nil
}

// importedPools returns the names of the ZFS pools on this host.
func (s *setup) importedPools(ctx context.Context) ([]string, error) {
	out, err := s.output(ctx, "zpool", "list", "-H", "-o", "name")
	return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
}

func (s *setup) command(tool string, args ...string) step {
	return step{tool + " " + strings.Join(args, " "), func(ctx context.Context) error {
		_, err := s.output(ctx, tool, args...)
		return err
	}}
}

// enable returns the step that runs `systemctl enable` and makes its result durable.
func (s *setup) enable(args ...string) step {
	command := s.command("systemctl", append([]string{"enable"}, args...)...)
	return step{command.text, func(ctx context.Context) error {
		if err := command.do(ctx); err != nil {
			return err
		}
		return atomicfile.SyncUnitLinks()
	}}
}

func (s *setup) output(ctx context.Context, tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	out, err := s.execute(ctx, run.Cmd{Tool: tool, Args: args})
	return strings.TrimSpace(string(out)), err
}
