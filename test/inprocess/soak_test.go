package inprocess

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tarn-csi/tarn/test/poll"
)

// Resource usage after many volume lifecycles equals that after the warm-up. TARN_LONG
// selects 2,000 lifecycles. The much slower soak test in test/cases covers kernel
// resources.
func TestSoak(t *testing.T) {
	cycles, warm := 64, 64
	if os.Getenv("TARN_LONG") != "" {
		cycles, warm = 2000, 200
	}
	d := Start(t)
	conn, err := grpc.NewClient(d.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	d.soak(t, conn, 0, warm)
	first := d.measureUsage(t)
	d.soak(t, conn, warm, cycles)
	// An operation may end a moment after its call has answered.
	last := first
	poll.Retry(t, "the usage after the warm-up", func() error {
		if last = d.measureUsage(t); last.exceeds(first) {
			return fmt.Errorf("after %d cycles there were %+v, now %+v", warm, first, last)
		}
		return nil
	})
	t.Logf("after %d cycles %+v, after %d more %+v", warm, first, cycles, last)
	d.wantClean(t)
}

// soak runs many lifecycles concurrently.
func (d *Driver) soak(t *testing.T, conn *grpc.ClientConn, from, cycles int) {
	t.Helper()
	const callers = 32
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for i := from + caller; i < from+cycles; i += callers {
				u := []use{overNFS, asExt4}[i%2]
				if err := d.cycle(t, conn, fmt.Sprint("soak-", i), u); err != nil {
					t.Errorf("cycle %d: %v", i, err)
					return
				}
			}
		})
	}
	all.Wait()
}

// cycle runs one volume lifecycle.
func (d *Driver) cycle(t *testing.T, conn *grpc.ClientConn, name string, u use) error {
	v := &claim{answers: answers{t}, d: d, use: mountCapability(u.fsType)}
	v.connect(conn)
	if err := v.make(name, u.parameters); err != nil {
		return err
	}
	if err := v.stage(); err != nil {
		return err
	}
	if err := v.publish(); err != nil {
		return err
	}
	if err := v.end(); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Dir(v.staging))
}

// resourceUsage counts the resources of this process, including the fakes.
type resourceUsage struct {
	goroutines, files int
	heapBytes         uint64
}

// exceeds reports whether usage has grown. The heap may grow by a tenth.
func (h resourceUsage) exceeds(before resourceUsage) bool {
	return h.goroutines > before.goroutines || h.files > before.files || h.heapBytes > before.heapBytes+before.heapBytes/10
}

// measureUsage returns the usage after a reconcile, which drops stale state.
func (d *Driver) measureUsage(t *testing.T) resourceUsage {
	t.Helper()
	if err := d.Volumes.Reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	runtime.GC() // the second collection frees finalized and pooled objects
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return resourceUsage{goroutines: runtime.NumGoroutine(), files: len(files), heapBytes: m.HeapAlloc}
}
