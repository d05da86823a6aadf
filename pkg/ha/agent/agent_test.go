package agent

import (
	"context"
	"encoding/xml"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/move"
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

	lock  string
	root  fstest.MapFS
	began time.Time
	steps []string
}

func (h *host) Service(context.Context, string) (move.Service, error) {
	switch {
	case time.Since(h.began) < h.downFor:
		return move.Service{}, errors.New("the daemon is not running")
	case time.Since(h.began) < h.restoreTime:
		return move.Service{Problem: "restoring", Pending: []string{"tank.nfs"}}, nil
	}
	return h.service, nil
}

func (h *host) Drain(ctx context.Context, r move.DrainRequest) error {
	if _, err := h.Service(ctx, r.Pool); err != nil || h.drainErr != nil || !r.Force {
		return errors.Join(errors.New("cannot drain"), err, h.drainErr)
	}
	h.steps = append(h.steps, "drain")
	return nil
}

func (h *host) execute(_ context.Context, c run.Cmd) ([]byte, error) {
	line := c.Tool + " " + strings.Join(c.Args, " ")
	if h.failing != "" && strings.HasPrefix(line, h.failing) {
		return nil, errors.New("the command fails")
	}
	if held, err := lock.IsHeld(h.lock); err != nil || held != slices.Contains([]string{"import", "create", "start"}, c.Args[0]) {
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
	if h.firstStart {
		h.root["proc/self/mounts"].Data = nil
	}
	h.lock = t.TempDir() + "/lock"
	var out, errOut strings.Builder
	status = Run(t.Context(), action, func(name string) string { return env[strings.TrimPrefix(name, "OCF_RESKEY_")] },
		Agent{Execute: h.execute, Root: h.root, ArrivalLock: h.lock, Log: func(string) {}}, func(string) (Daemon, error) { return h, h.configErr }, &out, &errOut)
	return status, out.String(), errOut.String()
}

func TestActions(t *testing.T) {
	const (
		importPool = "zpool import -f -o cachefile=none -d /dev/drbd0 -d /dev/drbd1 tank"
		start      = importPool + ";systemctl start nfs-server.service"
		stopNFS    = "systemctl stop .* nfs-server.service;systemctl stop .* nfsdcld.service"
		export     = ";zpool export -f tank"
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
		"start waits for the announcement":      {"start", host{restoreTime: 5 * time.Minute}, success, start, 5 * time.Minute},
		"start creates the dataset for NFS":     {"start", host{firstStart: true}, success, importPool + ";zfs create .*reservation.*sync=always.* tank/tarn-nfs;systemctl start .*", 0},
		"start repeats no import":               {"start", host{imported: true}, success, "systemctl start [^;]*", 0},
		"start tolerates one pending protocol":  {"start", host{service: move.Service{Pending: []string{"tank.iscsi"}}}, success, start, defaultGrace},
		"start fails before its timeout":        {"start", host{restoreTime: dead}, failed, start, 570 * time.Second},
		"start imports nothing without Tarn":    {"start", host{downFor: dead}, failed, "", defaultGrace},
		"start starts no server without a pool": {"start", host{failing: "zpool"}, failed, "", 0},
		"start with a broken configuration":     {"start", host{configErr: cause}, notInstalled, "", 0},
		"monitor on the standby host":           {"monitor", host{downFor: dead, configErr: cause}, notRunning, "", 0},
		"monitor outlasts a restart":            {"monitor", host{imported: true, downFor: 100 * time.Second}, success, "", 100 * time.Second},
		"monitor with a dead daemon":            {"monitor", host{imported: true, downFor: dead}, failed, "", defaultGrace},
		"monitor with lost exports":             {"monitor", host{imported: true, service: move.Service{Problem: "lost"}}, failed, "", defaultGrace},
		"monitor never hides an imported pool":  {"monitor", host{imported: true, configErr: cause}, failed, "", 0},
		"stop ends NFS before the drain":        {"stop", host{imported: true}, success, stopNFS + ";drain" + export, 0},
		"stop waits for a restart":              {"stop", host{imported: true, downFor: time.Minute}, success, stopNFS + ";drain" + export, time.Minute},
		"stop on the standby host":              {"stop", host{downFor: dead, configErr: cause}, success, stopNFS, 0},
		"stop with a dead daemon":               {"stop", host{imported: true, downFor: dead}, failed, stopNFS, defaultGrace},
		"stop exports no pool that is in use":   {"stop", host{imported: true, drainErr: cause, service: move.Service{HasExports: true}}, failed, stopNFS, defaultGrace},
		"stop exports an unserved pool":         {"stop", host{imported: true, drainErr: cause}, success, stopNFS + export, 0},
		"stop reports a busy pool":              {"stop", host{imported: true, failing: "zpool"}, failed, stopNFS + ";drain", defaultGrace},
		"validate-all":                          {"validate-all", host{}, success, "", 0},
		"an unknown action":                     {"promote", host{}, unimplemented, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				status, _, stderr := c.run(t, c.action, map[string]string{"pool": "tank", "devices": "/dev/drbd0 /dev/drbd1", "nfs_locks": "yes", "CRM_meta_timeout": "600000"})
				steps, took := strings.Join(c.host.steps, ";"), time.Since(c.began)
				if status != c.status || !regexp.MustCompile("^"+c.steps+"$").MatchString(steps) || (took-c.took).Abs() > 2*time.Second {
					t.Errorf("status %d after %s and %q: %s", status, took, steps, stderr)
				}
				if hasReason := strings.HasPrefix(stderr, "ocf-exit-reason:"); hasReason != (status != success && status != notRunning) {
					t.Errorf("the reason is %q", stderr)
				}
			})
		})
	}
}

func TestTheNFSServerIsLeftAloneByDefault(t *testing.T) {
	h := &host{imported: true}
	if status, _, _ := h.run(t, "stop", map[string]string{"pool": "tank"}); status != success || strings.Join(h.steps, ";") != "drain;zpool export -f tank" {
		t.Errorf("status %d after %q", status, h.steps)
	}
}

func TestInvalidParametersAreRefused(t *testing.T) {
	for _, env := range []map[string]string{{}, {"pool": "-a"}, {"pool": "tank/csi"}, {"pool": "tank", "grace": "soon"}, {"pool": "tank", "nfs_locks": "maybe"}} {
		if status, _, stderr := new(host).run(t, "start", env); status != notConfigured || !strings.Contains(stderr, "the parameter") {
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
	listed, _ := readParams(func(name string) string { return env[name] })
	if built, _ := readParams(func(string) string { return "" }); listed.Grace != built.Grace || listed.Config != built.Config || listed.NFSLocks != built.NFSLocks {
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
