package agent

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

const poolState = "proc/spl/kstat/zfs/tank/state"

// host is a storage host with its daemon.
type host struct {
	imported, firstStart bool
	// The daemon is dead for downFor, and announces an imported pool after restoreTime.
	downFor, restoreTime time.Duration
	service              move.Service
	drainErr, configErr  error
	// failing is the start of a command that fails.
	failing string
	// A dead daemon starts again in its unit, or only outside it.
	restarts, runsAlone bool
	// syncTime is the duration of `zpool sync`, and drbd the state of the second disk.
	syncTime time.Duration
	drbd     string
	// stays is the reason why the other host is no better.
	stays                                  error
	isFull, hasShell, wasHung, isUnmounted bool

	mu    *sync.Mutex
	lock  string
	root  fstest.MapFS
	began time.Time
	steps []string
}

func (h *host) Service(context.Context, string) (move.Service, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case time.Since(h.began) < h.downFor:
		return move.Service{}, errors.New("the daemon is not running")
	case time.Since(h.began) < h.restoreTime:
		return move.Service{Problem: "restoring", IsRestoring: true, Pending: []string{"tank.nfs"}}, nil
	}
	return h.service, nil
}

func (h *host) Drain(ctx context.Context, r move.DrainRequest) error {
	if _, err := h.Service(ctx, r.Pool); err != nil || h.drainErr != nil {
		return errors.Join(errors.New("cannot drain"), err, h.drainErr)
	}
	h.steps = append(h.steps, map[bool]string{true: "drain", false: "patient drain"}[r.Force])
	return nil
}

func (h *host) ConfigError() error { return h.configErr }

func (h *host) Claim(context.Context, string) error { return h.stays }

func (h *host) Command() ([]string, error) { return []string{"tarn", "serve"}, nil }

func (h *host) release(string) ([]blockers.Blocker, error) {
	h.hasShell = false
	return nil, nil
}

func (h *host) execute(ctx context.Context, c run.Cmd) ([]byte, error) {
	line := c.Tool + " " + strings.Join(c.Args, " ")
	if h.failing != "" && strings.HasPrefix(line, h.failing) {
		return nil, errors.New("the command fails")
	}
	switch verb := c.Args[0]; {
	case verb == "sync":
		retry.Sleep(ctx, h.syncTime)
		return nil, nil
	case verb == "list":
		return []byte(map[bool]string{true: "0\n", false: "9999999\n"}[h.isFull]), nil
	case verb == "export" && h.hasShell:
		return nil, errors.New("pool is busy")
	case verb == "create" && h.isUnmounted:
		return nil, errors.New("dataset already exists")
	case c.Tool == "systemd-run":
		if h.steps[len(h.steps)-1] != "stop" {
			return nil, errors.New("the transaction is destructive, because tarn.service has a restart job")
		}
		if h.runsAlone {
			h.downFor = 0
		}
		return nil, nil
	case strings.HasSuffix(line, daemonUnit):
		if h.steps = append(h.steps, verb); h.restarts {
			h.downFor = 0
		}
		return nil, nil
	}
	if held, err := lock.IsHeld(h.lock); err != nil || held != slices.Contains([]string{"import", "create", "set", "mount", "start"}, c.Args[0]) {
		return nil, errors.Join(errors.New("the daemon must wait exactly until the NFS server has started"), err)
	}
	h.steps = append(h.steps, line)
	switch c.Args[0] {
	case "import":
		h.root[poolState] = &fstest.MapFile{}
	case "export":
		delete(h.root, poolState)
	}
	return nil, nil
}

func (h *host) run(t *testing.T, action string, env map[string]string) (status int, stdout, stderr string) {
	h.began, h.root = time.Now(), fstest.MapFS{"proc/self/mounts": {Data: []byte("tank/tarn-nfs /var/lib/tarn-nfs zfs rw 0 0\n")}}
	if h.imported {
		h.root[poolState] = &fstest.MapFile{}
	}
	if h.firstStart || h.isUnmounted {
		h.root["proc/self/mounts"].Data = nil
	}
	h.root["proc/drbd"], h.root["proc/diskstats"] = &fstest.MapFile{Data: []byte(fakeha.Proc(fakeha.Active, cmp.Or(h.drbd, fakeha.Active)))}, &fstest.MapFile{}
	h.lock, h.mu = t.TempDir()+"/lock", new(sync.Mutex)
	a := Agent{Execute: h.execute, Root: h.root, ArrivalLock: h.lock, HungFile: h.lock + ".hung", Successor: h, Release: h.release, Log: func(string) {}}
	if h.wasHung {
		a.HungFile = t.TempDir()
	}
	var out, errOut strings.Builder
	getenv := func(name string) string { return env[strings.TrimPrefix(name, "OCF_RESKEY_")] }
	status = Run(t.Context(), ocf.Call{Action: action, Getenv: getenv, Stdout: &out, Stderr: &errOut}, a, func(string) Daemon { return h })
	return status, out.String(), errOut.String()
}

func TestActions(t *testing.T) {
	const (
		importPool = "zpool import -f -o cachefile=none -d /dev/drbd0 -d /dev/drbd1 tank"
		start      = importPool + ";systemctl start nfs-server.service"
		stopNFS    = "systemctl stop .* nfs-server.service;systemctl stop .* nfsdcld.service"
		export     = ";zpool export -f tank"
		restart    = "kill;start"
		spare      = restart + ";stop"
		dead       = time.Hour
	)
	cause := errors.New("the cause")
	for name, c := range map[string]struct {
		action string
		host
		status int
		// steps is a regular expression, and took is accurate to two seconds.
		steps string
		took  time.Duration
	}{
		"start waits for the announcement":       {"start", host{restoreTime: 5 * time.Minute}, ocf.Success, start, 5 * time.Minute},
		"start creates the dataset for NFS":      {"start", host{firstStart: true}, ocf.Success, importPool + ";zfs create .*reservation.*sync=always.* tank/tarn-nfs;systemctl start .*", 0},
		"start repeats no import":                {"start", host{imported: true}, ocf.Success, "systemctl start [^;]*", 0},
		"start tolerates one pending protocol":   {"start", host{service: move.Service{Pending: []string{"tank.iscsi"}}}, ocf.Success, start, defaultGrace},
		"start fails before its timeout":         {"start", host{restoreTime: dead}, ocf.Failed, start, 570 * time.Second},
		"start imports nothing without Tarn":     {"start", host{downFor: dead}, ocf.Failed, spare, defaultGrace},
		"start starts no server without a pool":  {"start", host{failing: "zpool"}, ocf.Failed, "", 0},
		"validate a broken configuration":        {"validate-all", host{configErr: cause}, ocf.NotInstalled, "", 0},
		"monitor on the standby host":            {"monitor", host{downFor: dead, configErr: cause}, ocf.NotRunning, "", 0},
		"monitor outlasts a restart":             {"monitor", host{imported: true, downFor: 100 * time.Second}, ocf.Success, "", 100 * time.Second},
		"monitor with a dead daemon":             {"monitor", host{imported: true, downFor: dead}, ocf.Failed, spare, 180 * time.Second},
		"monitor with lost exports":              {"monitor", host{imported: true, service: move.Service{Problem: "lost"}}, ocf.Failed, "", defaultGrace},
		"monitor ignores a typo":                 {"monitor", host{imported: true, configErr: cause}, ocf.Success, "", 0},
		"stop ends NFS before the drain":         {"stop", host{imported: true}, ocf.Success, stopNFS + ";drain" + export, 0},
		"stop waits for a restart":               {"stop", host{imported: true, downFor: 20 * time.Second}, ocf.Success, stopNFS + ";patient drain;drain" + export, 20 * time.Second},
		"stop on the standby host":               {"stop", host{downFor: dead, configErr: cause}, ocf.Success, stopNFS, 0},
		"stop with a dead daemon":                {"stop", host{imported: true, downFor: dead}, ocf.Failed, spare + ";" + stopNFS, 270 * time.Second},
		"stop exports no pool that is in use":    {"stop", host{imported: true, drainErr: cause, service: move.Service{HasExports: true}}, ocf.Failed, stopNFS, defaultGrace},
		"stop exports an unserved pool":          {"stop", host{imported: true, drainErr: cause}, ocf.Success, stopNFS + export, 0},
		"stop reports a busy pool":               {"stop", host{imported: true, failing: "zpool"}, ocf.Failed, stopNFS + ";drain", defaultGrace},
		"start mounts the dataset for NFS":       {"start", host{isUnmounted: true}, ocf.Success, importPool + ";zfs set canmount=on .*;zfs mount .*;systemctl start .*", 0},
		"start serves the disks without NFS":     {"start", host{failing: "systemctl", service: move.Service{Problem: "down", Pending: []string{"tank.nfs"}}}, ocf.Success, importPool, defaultGrace},
		"start restarts a stopped daemon":        {"start", host{downFor: dead, restarts: true}, ocf.Success, restart + ";" + start, 30 * time.Second},
		"start needs no working unit":            {"start", host{downFor: dead, runsAlone: true}, ocf.Success, spare + ";" + start, 75 * time.Second},
		"start imports no half of a mirror":      {"start", host{drbd: fakeha.CutOff}, ocf.Failed, "", 0},
		"start refuses a bare import":            {"start", host{imported: true, drbd: fakeha.CutOff}, ocf.Failed, "", 0},
		"monitor ignores a bare import":          {"monitor", host{imported: true, drbd: fakeha.CutOff}, ocf.NotRunning, "", 0},
		"monitor restarts the daemon in place":   {"monitor", host{imported: true, downFor: dead, restarts: true}, ocf.Success, restart, defaultGrace},
		"monitor keeps the only usable host":     {"monitor", host{imported: true, downFor: dead, stays: cause}, ocf.Success, spare, 180 * time.Second},
		"monitor restarts NFS in place":          {"monitor", host{imported: true, service: move.Service{Problem: "down"}, stays: cause}, ocf.Success, "systemctl start nfs.*", defaultGrace},
		"monitor keeps a full pool":              {"monitor", host{imported: true, service: move.Service{Problem: "lost"}, isFull: true}, ocf.Success, "systemctl start nfs.*", defaultGrace},
		"monitor with a hung pool":               {"monitor", host{imported: true, syncTime: dead}, ocf.Failed, "", defaultGrace},
		"monitor with a hung, last copy":         {"monitor", host{imported: true, syncTime: dead, stays: cause}, ocf.Success, "", defaultGrace},
		"monitor waits for DRBD":                 {"monitor", host{imported: true, syncTime: dead, downFor: dead, drbd: fakeha.Suspended}, ocf.Success, "", defaultGrace},
		"stop ignores a typo":                    {"stop", host{imported: true, configErr: cause}, ocf.Success, stopNFS + ";drain" + export, 0},
		"stop ends a shell in the pool":          {"stop", host{imported: true, hasShell: true}, ocf.Success, stopNFS + ";drain" + export, 0},
		"stop needs no working unit":             {"stop", host{imported: true, downFor: dead, runsAlone: true}, ocf.Success, spare + ";" + stopNFS + ";patient drain;drain" + export, time.Minute},
		"stop gives up a hung pool early":        {"stop", host{imported: true, syncTime: dead, wasHung: true}, ocf.Failed, "", 30 * time.Second},
		"stop exports a pool that has recovered": {"stop", host{imported: true, wasHung: true}, ocf.Success, stopNFS + ";drain" + export, 0},
		"validate-all":                           {"validate-all", host{}, ocf.Success, "", 0},
		"an unknown action":                      {"promote", host{}, ocf.Unimplemented, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				status, _, stderr := c.run(t, c.action, map[string]string{"pool": "tank", "devices": "/dev/drbd0 /dev/drbd1", "nfs_locks": "yes", "CRM_meta_timeout": "600000"})
				steps, took := strings.Join(c.host.steps, ";"), time.Since(c.began)
				if status != c.status || !regexp.MustCompile("^"+c.steps+"$").MatchString(steps) || (took-c.took).Abs() > 2*time.Second {
					t.Errorf("status %d after %s and %q: %s", status, took, steps, stderr)
				}
				if hasReason := strings.HasPrefix(stderr, "ocf-exit-reason:"); hasReason != (status != ocf.Success && status != ocf.NotRunning) {
					t.Errorf("the reason is %q", stderr)
				}
			})
		})
	}
}

func TestTheNFSServerIsLeftAloneByDefault(t *testing.T) {
	h := &host{imported: true}
	if status, _, _ := h.run(t, "stop", map[string]string{"pool": "tank"}); status != ocf.Success || strings.Join(h.steps, ";") != "drain;zpool export -f tank" {
		t.Errorf("status %d after %q", status, h.steps)
	}
}

func TestInvalidParametersAreRefused(t *testing.T) {
	for _, env := range []map[string]string{{}, {"pool": "-a"}, {"pool": "tank/csi"}, {"pool": "tank", "grace": "soon"}, {"pool": "tank", "nfs_locks": "maybe"}} {
		if status, _, stderr := new(host).run(t, "start", env); status != ocf.NotConfigured || !strings.Contains(stderr, "the parameter") {
			t.Errorf("%v: status %d: %s", env, status, stderr)
		}
	}
}

func TestMetadataHasTheDefaults(t *testing.T) {
	_, stdout, _ := new(host).run(t, "meta-data", nil)
	var agent struct {
		Parameters []struct {
			Name    string `xml:"name,attr"`
			Content struct {
				Default string `xml:"default,attr"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
	}
	if err := xml.Unmarshal([]byte(stdout), &agent); err != nil || len(agent.Parameters) != 5 {
		t.Fatalf("%v: %s", err, stdout)
	}
	env := map[string]string{}
	for _, p := range agent.Parameters {
		env["OCF_RESKEY_"+p.Name] = p.Content.Default
	}
	listed, _ := readParams(ocf.Call{Getenv: func(name string) string { return env[name] }})
	if built, _ := readParams(ocf.Call{Getenv: func(string) string { return "" }}); listed.Grace != built.Grace || listed.Config != built.Config || listed.NFSLocks != built.NFSLocks {
		t.Errorf("the metadata has %+v, and the program %+v", listed, built)
	}
}

func TestTheServerStartsOnlyWithItsRecords(t *testing.T) {
	for missed, want := range map[int]string{0: "start", 1: "start stop start", 9: "start stop start stop start"} {
		synctest.Test(t, func(t *testing.T) {
			root, ready := fstest.MapFS{"proc/7/comm": {Data: []byte("nfsdcld\n")}}, time.Now().Add(10*time.Second)
			open := func(fd, target string) {
				root["proc/7/fd/"+fd] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(target)}
			}
			open("6", "/var/lib/tarn-nfs/main.sqlite")
			var steps []string
			warned := false
			a := Agent{Root: lateFS{root, func() {
				if time.Now().After(ready) {
					open("7", "anon_inode:inotify")
				}
			}}, Log: func(string) { warned = true }, Execute: func(_ context.Context, c run.Cmd) ([]byte, error) {
				if time.Now().Before(ready) {
					t.Error("nfsdcld is not ready")
				}
				if steps = append(steps, []string{"start", "stop"}[len(c.Args)]); len(steps) > 2*missed {
					open("8", "/run/rpc_pipefs/nfsd/cld")
				}
				return nil, nil
			}}
			if err := a.StartNFSThreads(t.Context()); err != nil || strings.Join(steps, " ") != want || warned != (missed > 1) {
				t.Errorf("after %d misses: %v, %q, warning: %v", missed, err, steps, warned)
			}
		})
	}
}

// lateFS calls update before each search.
type lateFS struct {
	fstest.MapFS
	update func()
}

func (l lateFS) Glob(pattern string) ([]string, error) {
	l.update()
	return l.MapFS.Glob(pattern)
}
