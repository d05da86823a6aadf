// Package check implements tarn check, which diagnoses why a host cannot serve or mount
// volumes and suggests fixes. It changes nothing and works with or without a running daemon.
// A check that times out is reported as failed.
package check

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha/writecache"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Status is the severity of a finding.
type Status string

// The statuses, from best to worst.
const (
	OK   Status = "OK"
	Warn Status = "WARN"
	Fail Status = "FAIL"
)

// Finding is the result of one check. Its JSON fields are a stable interface.
type Finding struct {
	// Name identifies the check, such as "pool tank".
	Name   string `json:"name"`
	Status Status `json:"status"`
	// Found describes the observed state.
	Found string `json:"found"`
	// Advice is the suggested fix. It is empty if Status is OK, or if Found names the fix.
	Advice string `json:"advice"`
	// Reasons names the problems that the other views show for this line.
	Reasons []status.Reason `json:"reasons,omitempty"`
}

// probeTimeout limits a whole probe. commandTimeout and dialTimeout limit a single command
// or connection. probeGrace is the extra time to wait for a probe that has timed out. After
// that, the probe is abandoned, because its child process may be unkillable.
// Listings of volumes take long on a busy host, so only probeTimeout limits them.
const (
	probeTimeout   = time.Minute
	commandTimeout = 10 * time.Second
	probeGrace     = 5 * time.Second
	dialTimeout    = 3 * time.Second
)

// settleTime is how long to wait before checking a missing export again. The daemon records
// a publication before it exports the volume, and the export can be delayed until the next
// second of the kernel's clock.
const settleTime = 2 * time.Second

// Runner runs child processes. *run.Runner implements it.
type Runner = zfs.Runner

// Checker runs the checks on the local host.
type Checker struct {
	cfg  config.Config
	run  Runner
	host host
	// locations records which host serves each pool. Directories sets it.
	locations directory.Locations
	// sameHostID describes any two hosts with one ID that Directories has found.
	sameHostID string
	// added holds the probes of AddBackup.
	added []probe

	// Tests replace these functions.
	lookPath   func(tool string) (string, error)
	checkCache func(disk string) error
	dial       func(ctx context.Context, network, address string) (net.Conn, error)
	addresses  func() ([]netip.Addr, error)
	clock      func() (clockState, error)
	euid       func() int
	kernelLog  func() (string, error)
	// exported maps a protocol to a fake reader of the kernel's exports. Only tests set this
	// field.
	exported map[string]statusReader

	timeout, grace, settle time.Duration
}

// statusReader is the read-only part of export.Exporter.
type statusReader interface {
	Status(ctx context.Context, uuid string) (export.Status, bool, error)
	Admits(s export.Status, g export.Grant) bool
}

// New returns a Checker for a configuration.
func New(c config.Config, r Runner) *Checker {
	return &Checker{
		cfg: c, run: r, host: host{root: "/"},
		lookPath:   exec.LookPath,
		checkCache: writecache.Check,
		dial:       new(net.Dialer).DialContext,
		addresses:  InterfaceAddresses,
		clock:      kernelClock,
		euid:       os.Geteuid,
		kernelLog:  readKernelLog,
		timeout:    probeTimeout, grace: probeGrace, settle: settleTime,
	}
}

// probe is a single check. do passes each finding to add. Once ctx is canceled, do reports the
// cancellation and nothing else.
type probe struct {
	name string
	do   func(ctx context.Context, add func(...Finding))
}

// Run runs all checks for the configuration concurrently and returns the findings in display
// order.
func (c *Checker) Run(ctx context.Context) []Finding {
	looks := c.probes()
	found := make([][]Finding, len(looks))
	var all sync.WaitGroup
	for i, l := range looks {
		all.Go(func() { found[i] = c.runProbe(ctx, l) })
	}
	all.Wait()
	var list []Finding
	for _, f := range found {
		list = append(list, f...)
	}
	return list
}

// runProbe returns the findings of a probe. If the probe hangs, runProbe abandons it and
// adds a failure to the findings so far.
func (c *Checker) runProbe(ctx context.Context, l probe) []Finding {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	began := time.Now()
	var mu sync.Mutex
	var list []Finding
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.do(ctx, func(f ...Finding) {
			mu.Lock()
			defer mu.Unlock()
			list = append(list, f...)
		})
	}()
	select {
	case <-done:
		return list
	case <-ctx.Done():
	}
	timer := time.NewTimer(c.grace)
	defer timer.Stop()
	select {
	case <-done:
		return list
	case <-timer.C:
	}
	mu.Lock()
	defer mu.Unlock()
	return append(list[:len(list):len(list)], fail(l.name, "look for hung tasks in `dmesg`", "no answer in %s", time.Since(began).Round(time.Second)))
}

// Worst returns the most severe status in list.
func Worst(list []Finding) Status {
	worst := OK
	for _, f := range list {
		if f.Status == Fail || f.Status == Warn && worst == OK {
			worst = f.Status
		}
	}
	return worst
}

func ok(name, format string, args ...any) Finding {
	return Finding{Name: name, Status: OK, Found: fmt.Sprintf(format, args...)}
}

func warn(name, advice, format string, args ...any) Finding {
	return Finding{Name: name, Status: Warn, Found: fmt.Sprintf(format, args...), Advice: advice}
}

func fail(name, advice, format string, args ...any) Finding {
	return Finding{Name: name, Status: Fail, Found: fmt.Sprintf(format, args...), Advice: advice}
}

// probes returns the checks for the configuration, in display order.
func (c *Checker) probes() []probe {
	list := []probe{c.simpleProbe("user", c.user), c.simpleProbe("clock", c.checkClock), {distributionLine, c.knownObstacles}, c.simpleProbe("directories", c.directories)}
	if c.cfg.HasPools() {
		list = append(list, c.storageProbes()...)
	}
	if c.cfg.HasNode() {
		list = append(list, c.nodeProbes()...)
	}
	if c.cfg.LocalOnly {
		return append(list, c.added...)
	}
	if c.cfg.HasNode() {
		list = append(list, probe{status.IsolationSubject, c.isolation})
	}
	if _, applies := c.cfg.NodeISCSIOutage(); applies && c.canAttach(volume.Disk) {
		list = append(list, c.simpleProbe("iscsi outage", c.iscsiOutage))
	}
	return slices.Concat(list, c.portalProbes(), c.added)
}

// storageProbes returns the checks for the controller service.
func (c *Checker) storageProbes() []probe {
	list := c.tools("zfs", "zpool")
	if onlyLocalDatasets := c.cfg.LocalOnly && !c.servesDisks(); !onlyLocalDatasets {
		list = append(list, c.tools("modprobe")...)
	}
	list = append(list, probe{"zfs", c.zfs}, c.simpleProbe("udev", c.udev), c.simpleProbe("instance", c.instance))
	for _, p := range c.protocols() {
		list = append(list, p.storageProbes()...)
	}
	if c.cfg.LocalOnly {
		list = append(list, c.localStorageProbes()...)
	}
	if c.cfg.HasMovablePools() && !c.isAloneBehindRouter() {
		list = append(list, c.simpleProbe("hostid", c.hostID))
	}
	for _, k := range c.cfg.KMS {
		list = append(list, probe{"kms " + k.Name, func(ctx context.Context, add func(...Finding)) { add(kmsPlugin(ctx, k)) }})
	}
	for _, p := range c.cfg.Pools {
		list = append(list, probe{"pool " + p.Name, func(ctx context.Context, add func(...Finding)) { c.pool(ctx, p, add) }})
	}
	if c.cfg.UsesCredentials() {
		list = append(list, probe{"chap", c.chap})
	}
	return append(list, c.failoverProbes()...)
}

// nodeProbes returns the checks for the node service.
func (c *Checker) nodeProbes() []probe {
	list := c.tools("mount", "umount")
	for _, p := range c.protocols() {
		list = append(list, c.unlessLacking(p.nodeLack(), p.nodeProbes()...)...)
	}
	if c.servesDisks() {
		list = append(list, c.filesystemProbes()...)
	}
	return list
}

// simpleProbe wraps a check that has one finding and needs no context.
func (c *Checker) simpleProbe(name string, find func() Finding) probe {
	return probe{name, func(_ context.Context, add func(...Finding)) { add(find()) }}
}

// user checks that the process runs as root.
func (c *Checker) user() Finding {
	if c.euid() != 0 {
		return warn("user", "run it again with sudo", "not root, so some checks may be incomplete")
	}
	return ok("user", "root")
}
