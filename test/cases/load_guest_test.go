//go:build guest

package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/faults/storm"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// Under concurrent load on a real kernel, each name has at most one volume. Configfs,
// mountd's table and the pool match the model.
func TestStorm(t *testing.T) {
	d := ownDaemon(t, "storm")
	node := must[*csi.NodeGetInfoResponse](t, "NodeGetInfo")(inV1(daemonConn{d}).NodeGetInfo(soon(t), &csi.NodeGetInfoRequest{})).GetNodeId()
	seed, err := storm.Seed()
	if err != nil {
		t.Fatal(err)
	}
	w := storm.World{
		Conn: d.Conn(), NodeID: node, SizeBytes: 64 * mib,
		Parameters: []map[string]string{{"protocol": "nfs"}, {"protocol": "iscsi"}},
		Volumes:    500, Callers: 64, Calls: 4000, Timeout: 10 * time.Minute, Seed: seed,
	}
	if testing.Short() {
		w.Volumes, w.Callers, w.Calls = 8, 8, 32
	}
	t.Logf("repeat with TARN_SEED=%d", w.Seed)
	s := storm.New(w)
	if err := s.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Listed(t.Context()); err != nil {
		t.Error(err)
	}
	if err := compareHost(t, host.Pool.Name+"/storm", s.Volumes()); err != nil {
		t.Error(err)
	}
	if err := s.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := compareHost(t, host.Pool.Name+"/storm", s.Volumes()); err != nil {
		t.Error(err)
	}
}

// compareHost compares the pool, configfs and mountd's table with the model.
func compareHost(t *testing.T, parent string, volumes []*storm.Volume) error {
	t.Helper()
	var want, have []string
	uuids := map[string]string{}
	for line := range strings.Lines(realhost.Sh(t, "zfs", "get", "-H", "-r", "-d", "1", "-t", "filesystem,volume", "-s", "local", "-o", "name,value", "tarn:uuid", parent)) {
		name, uuid, _ := strings.Cut(strings.TrimSpace(line), "\t")
		uuids[name] = uuid
		have = append(have, "dataset "+name)
	}
	for _, v := range volumes {
		dataset := parent + "/" + v.Name
		if v.Exists {
			want = append(want, "dataset "+dataset)
		}
		if v.Published && v.Parameters["protocol"] == "nfs" {
			want = append(want, "export /"+dataset)
		} else if v.Published {
			want = append(want, "target "+uuids[dataset])
		}
	}
	raw, err := os.ReadFile("/var/lib/nfs/etab")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(raw)) {
		path, _, _ := strings.Cut(line, "\t")
		if _, below, ok := strings.Cut(path, "/"+parent+"/"); ok {
			have = append(have, "export /"+parent+"/"+below)
		}
	}
	found, err := filepath.Glob(targets + "/iqn*:storm:*/tpgt_1/lun/lun_1/*/udev_path")
	if err != nil {
		return err
	}
	for _, file := range found {
		iqn, _, _ := strings.Cut(strings.TrimPrefix(file, targets+"/"), "/")
		uuid := iqn[strings.LastIndexByte(iqn, ':')+1:]
		have = append(have, "target "+uuid)
		device, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if name := strings.TrimPrefix(strings.TrimSpace(string(device)), "/dev/zvol/"); uuids[name] != uuid {
			return fmt.Errorf("the target of %s serves %s", uuid, name)
		}
	}
	return storm.Same("what is shown", want, have)
}

// resourceUsage counts the resources of a daemon and its host.
type resourceUsage struct{ goroutines, files, sessions, configfs, mounts int }

// measureUsage returns the daemon's resource usage. It terminates the daemon, because the
// goroutine count comes from a SIGQUIT dump.
func measureUsage(t *testing.T, d *realdaemon.Daemon) resourceUsage {
	t.Helper()
	var h resourceUsage
	dir := filepath.Join("/proc", strconv.Itoa(d.PID()))
	files, err := os.ReadDir(filepath.Join(dir, "fd"))
	if err != nil {
		t.Fatal(err)
	}
	h.files = len(files)
	h.sessions = len(sessions(t))
	h.configfs = len(targetsLeft(t))
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	h.mounts = strings.Count(string(table), "\n")
	h.goroutines = goroutines(t, d)
	return h
}

// rssBytes returns the daemon's resident memory, which fluctuates with garbage collection.
func rssBytes(t *testing.T, d *realdaemon.Daemon) int64 {
	t.Helper()
	status, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(d.PID()), "status"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	value, _, _ := strings.Cut(strings.TrimSpace(rest), " kB")
	kib, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

// goroutines ends the daemon and returns how many goroutines it had.
func goroutines(t *testing.T, d *realdaemon.Daemon) int {
	t.Helper()
	before := len(d.Log())
	if err := syscall.Kill(d.PID(), syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	for ctx := soon(t); !strings.Contains(d.Log()[before:], "rflags"); { // the registers are printed last
		if ctx.Err() != nil {
			t.Fatal("the daemon does not quit")
		}
		time.Sleep(10 * time.Millisecond)
	}
	d.Kill() // waits for the exit
	dump := d.Log()[before:]
	// Goroutine 0 is a thread that was idle when the signal arrived.
	return strings.Count(dump, "\ngoroutine ") - strings.Count(dump, "\ngoroutine 0 ")
}

// soakCallers is the number of concurrent lifecycles. Each mostly waits for a session.
const soakCallers = 4

// Resource usage after many volume lifecycles equals that after the warm-up.
func TestSoak(t *testing.T) {
	cycles, warm := 2000, 200
	if testing.Short() {
		cycles, warm = 4, 2
	}
	d := ownDaemon(t, "soak")
	live := func(cycles int) (h resourceUsage, memory int64) {
		var all memorySamples
		t.Run(fmt.Sprint(cycles), func(t *testing.T) {
			for caller := range soakCallers {
				t.Run(fmt.Sprint("caller ", caller), func(t *testing.T) {
					t.Parallel()
					soak(t, d, caller, cycles, &all)
				})
			}
		})
		if t.Failed() {
			t.FailNow()
		}
		return measureUsage(t, d), all.last()
	}
	first, firstBytes := live(warm)
	if err := d.Start(soon(t)); err != nil {
		t.Fatal(err)
	}
	last, lastBytes := live(cycles)
	t.Logf("after %d cycles %+v and %d bytes of memory, after %d %+v and %d", warm, first, firstBytes, cycles, last, lastBytes)
	if lastBytes > firstBytes+firstBytes/10 && !testing.Short() {
		t.Errorf("the daemon has %d bytes of memory, after %d cycles it was %d", lastBytes, warm, firstBytes)
	}
	if first != last {
		t.Errorf("after %d cycles there were %+v, now %+v", warm, first, last)
	}
}

// memorySamples holds the daemon's memory use after each cycle.
type memorySamples struct {
	mu    sync.Mutex
	bytes []int64
}

func (m *memorySamples) add(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes = append(m.bytes, bytes)
}

// last returns the median of the last hundred samples.
func (m *memorySamples) last() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.Sorted(slices.Values(m.bytes[max(0, len(m.bytes)-100):]))
	return list[len(list)/2]
}

// soak runs one caller's volume lifecycles in sequence.
func soak(t *testing.T, d *realdaemon.Daemon, caller, cycles int, memory *memorySamples) {
	p := inV1(daemonConn{d})
	for i := caller; i < cycles; i += soakCallers {
		v := newVol(t, p, creation(fmt.Sprintf("soak-%d", i), []string{"nfs", "iscsi"}[i%2], 64*mib, asFilesystem("")))
		v.up()
		v.down()
		if err := os.RemoveAll(v.dir); err != nil {
			t.Fatal(err)
		}
		memory.add(rssBytes(t, d))
		if done := i + 1; done%100 == 0 {
			t.Logf("%d of %d, %d bytes of memory", done, cycles, memory.last())
		}
	}
}
