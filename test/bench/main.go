// Command bench times the driver's RPCs against equivalent bare commands and prints the ratios.
// With -compare, it times them against democratic-csi instead, and with -beside against an earlier Tarn.
// It runs as root, in a guest or on a host with ZFS, the NFS and iSCSI servers and the iSCSI initiator.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// row is one line of the result; times are in milliseconds.
type row struct {
	Op       string  `json:"op"`
	Protocol string  `json:"protocol"`
	Callers  int     `json:"callers"`
	Volumes  int     `json:"volumes"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	BareP50  float64 `json:"bare_p50_ms"`
	// Ratio is P50 divided by BareP50, so lower is better.
	Ratio float64 `json:"ratio"`
	// Throughput is the driver's calls per second divided by the baseline's, so higher is better.
	Throughput float64 `json:"throughput_ratio"`
	Calls      int     `json:"calls"`
}

func (r row) print() {
	fmt.Printf("%-15s %-6s %7d %7d %9.0f %9.0f %9.0f %6.2f %10.2f\n", r.Op, r.Protocol, r.Callers, r.Volumes, r.P50, r.P99, r.BareP50, r.Ratio, r.Throughput)
}

func printHead() {
	fmt.Printf("%-15s %-6s %7s %7s %9s %9s %9s %6s %10s\n", "op", "proto", "callers", "volumes", "p50 ms", "p99 ms", "bare p50", "ratio", "throughput")
}

type config struct {
	volumes, callers       []int
	rows, protocols        []string
	calls, restore, unlock int
	rebootVolumes, reboots int
	restarts               int
	bareReads              bool
	reconcile              time.Duration
	idle                   idleConfig
	// other is the directory of democratic-csi, or empty for a run against bare commands.
	other string
	// earlier is the path of an earlier Tarn that replaces the bare commands, or empty.
	earlier string
	lives   int
	out     string
	// countsOnly limits the comparison with the earlier Tarn to the processes of the calls.
	countsOnly bool
}

func main() {
	c, err := parseFlags(flag.CommandLine, os.Args[1:])
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		switch {
		case c.other != "":
			err = compare(ctx, c)
		case c.earlier != "" && c.countsOnly:
			err = countBeside(ctx, c)
		case c.earlier != "":
			err = beside(ctx, c)
		default:
			err = run(ctx, c)
		}
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parseFlags(set *flag.FlagSet, args []string) (config, error) {
	var c config
	known := append(callRows(), "restore", "unlock", "reboot", "foreign", "idle-minute")
	rows := set.String("rows", strings.Join(known, ","), "which rows are measured; calls selects those of single calls, and idle selects foreign and idle-minute")
	volumes := set.String("volumes", "10,2000", "how many volumes the pool holds, ascending")
	callers := set.String("callers", "1,16", "how many callers there are at once")
	protocols := set.String("protocols", "nfs,iscsi", "which protocols are measured")
	set.IntVar(&c.calls, "calls", 32, "calls of one kind in one cell, rounded up to a multiple of the callers")
	set.Int64Var(&volumeMiB, "mib", volumeMiB, "size of each volume in MiB")
	set.BoolVar(&c.bareReads, "bare-reads", true, "the baseline runs zfs get before it changes or clones a dataset")
	set.BoolVar(&lazyJournal, "bare-lazy-journal", false, "the baseline's mkfs skips zeroing the journal, as the driver does on a blank disk")
	set.BoolVar(&checkDisk, "bare-checks", false, "the baseline runs blkid and e2fsck on a formatted disk, as the driver does")
	set.DurationVar(&c.reconcile, "reconcile-interval", 12*time.Hour, "how often the daemon reconciles; a reconcile slows down whichever side has its turn")
	set.IntVar(&c.restore, "restore", 1000, "how many published volumes a starting daemon brings back; 0: not measured")
	set.IntVar(&c.unlock, "unlock", 200, "how many locked volumes a starting daemon brings back; 0: not measured")
	set.IntVar(&c.restarts, "restarts", 3, "how often the driver and the baseline each bring these volumes back")
	set.IntVar(&c.rebootVolumes, "reboot", 64, "how many iSCSI volumes start at once on a rebooted node; 0: not measured")
	set.IntVar(&c.reboots, "reboots", 2, "how often the driver and the baseline each start these volumes")
	set.IntVar(&c.idle.volumes, "foreign-volumes", 40, "how many volumes have the snapshots of another tool")
	set.IntVar(&c.idle.snapshots, "foreign-snapshots", 4000, "how many snapshots that tool keeps in all")
	set.IntVar(&c.idle.passes, "foreign-rounds", 10, "how many reconciles are timed with and without these snapshots")
	set.IntVar(&c.idle.poolVolumes, "idle-volumes", 2000, "how many volumes the idle controller has")
	set.IntVar(&c.idle.published, "idle-published", 100, "how many of these volumes are published")
	set.IntVar(&c.idle.minutes, "idle-minutes", 3, "how many idle minutes are timed; -beside rounds it up to an even number")
	set.DurationVar(&c.idle.minute, "idle-interval", time.Minute, "the length of an idle minute, which has one reconcile")
	set.BoolVar(&c.idle.filesystems, "idle-filesystems", false, "make all unpublished volumes of the idle controller filesystems, instead of half of them")
	set.StringVar(&c.idle.parent, "idle-parent", "", "an existing dataset that keeps the volumes of the rows in idle for the next run (default: a temporary one)")
	set.StringVar(&c.other, "compare", "", "directory of an installed democratic-csi, which replaces the bare commands")
	set.StringVar(&c.earlier, "beside", "", "path of an earlier tarn, which replaces the bare commands; fails if a call or an idle minute costs more now")
	set.BoolVar(&c.countsOnly, "processes", false, "with -beside: compare only the processes of each call, in one life after a warm-up")
	set.IntVar(&c.lives, "lives", 10, "with -compare or -beside: lives of a volume for each driver and protocol, after one warm-up")
	set.StringVar(&c.out, "out", "", "where the result goes (default build/bench.json, or build/compare.json with -compare)")
	if err := set.Parse(args); err != nil {
		return c, err
	}
	if c.out == "" {
		c.out = "build/bench.json"
		if c.other != "" {
			c.out = "build/compare.json"
		}
	}
	if min(c.calls, c.restarts, c.reboots, c.lives, c.idle.volumes, c.idle.passes, c.idle.minutes) < 1 {
		return c, errors.New("-calls, -restarts, -reboots, -lives, -foreign-volumes, -foreign-rounds and -idle-minutes must be above zero")
	}
	var errs [4]error
	c.volumes, errs[0] = numbers(*volumes)
	c.callers, errs[1] = numbers(*callers)
	c.protocols, errs[2] = words(*protocols, []string{"nfs", "iscsi"})
	c.rows, errs[3] = words(*rows, append(known, "calls", "idle"))
	if slices.Contains(c.rows, "calls") {
		c.rows = append(c.rows, callRows()...)
	}
	if slices.Contains(c.rows, "idle") {
		c.rows = append(c.rows, "foreign", "idle-minute")
	}
	return c, errors.Join(errs[:]...)
}

func words(list string, known []string) ([]string, error) {
	all := strings.Split(list, ",")
	for _, word := range all {
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("%q is unknown: use %s", word, strings.Join(known, ", "))
		}
	}
	return all, nil
}

func numbers(list string) ([]int, error) {
	var all []int
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is no list of numbers above zero", list)
		}
		all = append(all, n)
	}
	return all, nil
}

func run(ctx context.Context, c config) error {
	printHead()
	var rows []row
	for _, startup := range []struct {
		name    string
		volumes int
		measure func(*bench, context.Context, *realdaemon.Daemon) (row, error)
	}{{"restore", c.restore, (*bench).restore}, {"unlock", c.unlock, (*bench).unlock}, {"reboot", c.rebootVolumes, (*bench).reboot}} {
		if startup.volumes <= 0 || !slices.Contains(c.rows, startup.name) {
			continue
		}
		if err := inPool(ctx, c, func(b *bench, daemon *realdaemon.Daemon) error {
			r, err := startup.measure(b, ctx, daemon)
			rows = append(rows, r)
			return err
		}); err != nil {
			return fmt.Errorf("%s: %w", startup.name, err)
		}
		rows[len(rows)-1].print()
	}
	idle, err := idleRows(ctx, c)
	if err != nil {
		return err
	}
	rows = append(rows, idle...)
	if slices.ContainsFunc(callRows(), func(op string) bool { return slices.Contains(c.rows, op) }) {
		if err := inPool(ctx, c, func(b *bench, _ *realdaemon.Daemon) error {
			cells, err := b.all(ctx)
			rows = append(rows, cells...)
			return err
		}); err != nil {
			return err
		}
	}
	return writeJSON(c.out, rows)
}

func writeJSON(path string, rows any) error {
	text, err := json.MarshalIndent(rows, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, append(text, '\n'), 0o644))
}

// destroyPool destroys a temporary pool. After a failure, a leftover export can keep the pool busy
// permanently, so destroyPool then gives up early.
func destroyPool(pool realdaemon.Pool, failed bool) error {
	timeout := rpcTimeout
	if failed {
		timeout = 10 * time.Second
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return whileBusy(ctx, func() error { return pool.Down(ctx) })
}

// inPool calls measure with a daemon on a temporary pool.
func inPool(ctx context.Context, c config, measure func(b *bench, daemon *realdaemon.Daemon) error) (err error) {
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return err
	}
	pool := realdaemon.Pool{Name: "bench", Dir: dir}
	args := []string{"--log-level", "warn", "--reconcile-interval", c.reconcile.String()}
	daemon := &realdaemon.Daemon{Dir: dir, Pool: "p=" + pool.Parent(), Args: args, ReadyTimeout: restoreTimeout}
	defer func() {
		daemon.Kill()
		if err != nil {
			fmt.Fprintf(os.Stderr, "--- the daemon's log\n%s---\n", daemon.Log())
		}
		err = errors.Join(err, destroyPool(pool, err != nil), realdaemon.RemoveDir(dir))
	}()
	if err := pool.Up(ctx); err != nil {
		return err
	}
	if err := daemon.Start(ctx); err != nil {
		return err
	}
	return measure(&bench{config: c, dir: dir, parent: pool.Parent(), tarn: newDriver(daemon.Conn())}, daemon)
}

// bench holds the state of a benchmark run.
type bench struct {
	config
	dir, parent string
	tarn        *driver
	filled      int
	names       int
}
