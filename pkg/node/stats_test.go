package node

import (
	"context"
	"errors"
	"math"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
)

func (e *env) stats(volumeID, path string) (st Stats, err error) {
	err = e.call(func(ctx context.Context) error {
		st, err = e.s.Stats(ctx, volumeID, path)
		return err
	})
	return st, err
}

func TestStats(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/p1/vol")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		want := Stats{Usage: Usage{Bytes: Amount{Total: 100 * mib, Available: 100 * mib}}}
		if v.isBlock() {
			want = Stats{Block: true, SizeBytes: 100 * mib}
		}
		for _, path := range []string{v.staging, target} {
			if got, err := e.stats(v.id, path); err != nil || got != want {
				t.Errorf("%s: %+v, %v", path, got, err)
			}
		}
		e.loseState()
		if got, err := e.stats(v.id, target); err != nil || got != want {
			t.Errorf("without a record: %+v, %v", got, err)
		}
		must(t, e.publish(v.publishRequest(target)))
		must(t, e.unpublish(v, target))
		if _, err := e.stats(v.id, target); !errors.Is(err, fault.NotFound) {
			t.Errorf("after the unpublish: %v", err)
		}
	})
}

func TestStatsNeedsItsArguments(t *testing.T) {
	e := newEnv(t)
	for _, args := range [][2]string{{"", "/a"}, {"tank/a", ""}, {"../a", ""}} {
		if _, err := e.stats(args[0], args[1]); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

func TestStatsOfAServerThatDoesNotAnswerEndsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		v, other := e.nfs("pvc-1"), e.disk("pvc-2", ext4())
		must(t, e.stage(v.stageRequest()))
		must(t, e.stage(other.stageRequest()))
		v.export.Hang = true
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			if _, err := e.s.Stats(ctx, v.id, v.staging); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v", err)
			}
			cancel()
		}
		// Stats holds no lock and does not block other calls.
		if _, err := e.stats(other.id, other.staging); err != nil {
			t.Error(err)
		}
		must(t, e.unstage(v, v.staging))
	})
}

// stuckHost is a Host whose queries ignore cancellation.
type stuckHost struct {
	fakeHost
	release chan struct{}
}

func (h stuckHost) Usage(ctx context.Context, path string) (Usage, error) {
	<-h.release
	return Usage{}, ctx.Err()
}

func TestStuckStatsQueriesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		v := e.nfs("pvc-1")
		must(t, e.stage(v.stageRequest()))
		h := stuckHost{fakeHost{e.Node}, make(chan struct{})}
		e.s.host = h
		capped := 0
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
			_, err := e.s.Stats(ctx, v.id, v.staging)
			cancel()
			switch {
			case errors.Is(err, fault.Unavailable):
				capped++
			case !errors.Is(err, context.DeadlineExceeded):
				t.Fatalf("got %v", err)
			}
		}
		if capped == 0 || capped == 20 {
			t.Errorf("%d of 20 were refused", capped)
		}
		must(t, e.unstage(v, v.staging)) // stuck queries do not block Unstage
		close(h.release)
		must(t, e.s.operations.Drain(t.Context()))
	})
}

// hookedHost runs a hook just before it queries the filesystem.
type hookedHost struct {
	fakeHost
	does func(path string)
}

func (h hookedHost) Usage(ctx context.Context, path string) (Usage, error) {
	h.Mu.Lock()
	h.does(path)
	h.Mu.Unlock()
	return h.fakeHost.Usage(ctx, path)
}

func TestStatsDetectsAConcurrentUnmount(t *testing.T) {
	e := newEnv(t)
	v, other := e.nfs("pvc-1"), e.nfs("pvc-2")
	must(t, e.stage(other.stageRequest()))
	for name, does := range map[string]func(path string){
		"the root disk": e.RemoveMounts,
		"another volume": func(path string) {
			i, _ := e.Top(other.staging)
			i.Target = path
			e.AddMount(i, false)
		},
	} {
		must(t, e.stage(v.stageRequest()))
		e.s.host = hookedHost{fakeHost{e.Node}, does}
		if got, err := e.stats(v.id, v.staging); !errors.Is(err, fault.NotFound) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		e.s.host = fakeHost{e.Node}
		e.RemoveMounts(v.staging)
	}
}

func TestStatsOfAFilesystemThatIsDead(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", xfs())
	must(t, e.stage(v.stageRequest()))
	e.FailFilesystem(v.staging)
	_, err := e.stats(v.id, v.staging)
	wantKind(t, err, fault.Unavailable)
}

func TestUsageOf(t *testing.T) {
	for counts, want := range map[kernel.Counts]Usage{
		{BlockBytes: 4096, Blocks: 1000, FreeBlocks: 600, AvailableBlocks: 500, Inodes: 64, FreeInodes: 60}: {Amount{4096000, 400 * 4096, 500 * 4096}, Amount{64, 4, 60}},
		{BlockBytes: 4096, Blocks: 10, FreeBlocks: 10, AvailableBlocks: 10}:                                 {Amount{40960, 0, 40960}, Amount{}},
		// Unlimited inodes, and a free count above the total.
		{BlockBytes: 1, Blocks: 2, FreeBlocks: 3, AvailableBlocks: 4, Inodes: math.MaxUint64, FreeInodes: math.MaxUint64}: {Amount{2, 0, 4}, Amount{math.MaxInt64, 0, math.MaxInt64}},
		{BlockBytes: 1 << 20, Blocks: math.MaxInt64, Inodes: 1, FreeInodes: 1}:                                            {Amount{math.MaxInt64, math.MaxInt64, 0}, Amount{1, 0, 1}},
	} {
		if got := usageOf(counts); got != want {
			t.Errorf("%+v: %+v", counts, got)
		}
	}
}

func TestUsageMatchesStatfs(t *testing.T) {
	tools := NewTools(run.New(logrus.New()))
	dir := t.TempDir()
	var st unix.Statfs_t
	must(t, unix.Statfs(dir, &st))
	got, err := tools.Usage(t.Context(), dir)
	if err != nil || got.Bytes.Total != int64(st.Blocks)*st.Frsize || got.Inodes.Total != int64(st.Files) {
		t.Errorf("%+v, %v, statfs says %+v", got, err, st)
	}
	gone := filepath.Join(dir, "gone")
	if _, err := tools.Usage(t.Context(), gone); !errors.Is(err, fault.Unavailable) {
		t.Errorf("%v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := tools.Usage(ended, dir); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}
