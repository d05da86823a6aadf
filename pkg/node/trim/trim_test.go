package trim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// host is a node whose disks have 2.5 GiB. A step takes a second and frees 100 bytes.
type host struct {
	table  *op.Table
	stages []*stagerecord.Stage

	mu sync.Mutex
	// mountErrs and trimErrs are keyed by staging path.
	mountErrs, trimErrs map[string]error
	steps               []string
}

func newHost(stages ...*stagerecord.Stage) *host {
	return &host{table: op.NewTable(), stages: stages, mountErrs: map[string]error{}, trimErrs: map[string]error{}}
}

func disk(name string) *stagerecord.Stage {
	return &stagerecord.Stage{VolumeID: "tank/" + name, StagingPath: name, Protocol: volume.ISCSI, Type: volume.Mount.String(), Target: attach.Target{Serial: name}}
}

func (h *host) Stages() ([]*stagerecord.Stage, error) { return h.stages, nil }

func (h *host) PlanTrim(context.Context, mount.Info) (mount.TrimPlan, error) {
	return mount.TrimPlan{StepBytes: 1 << 30, TotalBytes: 5 << 29}, nil
}

func (h *host) LockStagingPath(what string, s *stagerecord.Stage) op.Runner {
	return h.table.Runner(op.Spec{What: what, Keys: []string{s.StagingPath}, Background: true, Wait: 5 * time.Second})
}

func (h *host) StagedMount(_ context.Context, s *stagerecord.Stage) (mount.Info, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return mount.Info{Target: s.StagingPath, SuperOptions: strings.Split(s.StagingPath, ",")}, h.mountErrs[s.StagingPath]
}

func (h *host) Trim(ctx context.Context, m mount.Info, offset, length int64) (int64, error) {
	retry.Sleep(ctx, time.Second)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = append(h.steps, fmt.Sprintf("%s %d+%d", m.Target, offset>>30, length>>30))
	return 100, h.trimErrs[m.Target]
}

// trimNow makes all disks due, and trims them.
func (h *host) trimNow(ctx context.Context) Stats {
	t := New(h, h, day, quiet.Logger())
	t.schedule.due = map[string]time.Time{}
	for _, s := range h.stages {
		t.schedule.due[s.Target.Serial] = time.Now()
	}
	t.trimDue(ctx, h.stages)
	return t.Stats()
}

func (h *host) wantSteps(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(h.steps, want) {
		t.Errorf("the steps are %q, want %q", h.steps, want)
	}
}

func TestOnlyWritableFilesystemsOnDisksAreTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raw, reader, shared := disk("raw"), disk("reader"), disk("shared")
		raw.Type, reader.ReadOnly, shared.Protocol = volume.Block.String(), true, volume.NFS
		h := newHost(disk("b"), raw, reader, shared, disk("a"), disk("a"))
		began := time.Now()
		if got, want := h.trimNow(t.Context()), (Stats{Trimmed: 2, Bytes: 600}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		h.wantSteps(t, "a 0+1", "a 1+1", "a 2+1", "b 0+1", "b 1+1", "b 2+1")
		if took := time.Since(began); took != 10*time.Second+2*minPause {
			t.Errorf("six steps and their pauses took %v", took)
		}
	})
}

func TestFailureOfOneFilesystemDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(disk("broken"), disk("gone"), disk("lost"), disk("remounted,ro"), disk("well"))
		h.trimErrs["broken"] = errors.New("input/output error")
		h.mountErrs["gone"], h.mountErrs["lost"] = fault.New(fault.NotFound, "unmounted"), fault.New(fault.Unavailable, "no session")
		if got, want := h.trimNow(t.Context()), (Stats{Trimmed: 1, Failed: 3, Bytes: 300}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		h.wantSteps(t, "broken 0+1", "well 0+1", "well 1+1", "well 2+1")
	})
}

func TestDeadRecordDoesNotHideTheMountedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, live, after := disk("a"), disk("a"), disk("a")
		before.StagingPath, after.StagingPath = "old", "old"
		h := newHost(before, live, after)
		h.mountErrs["old"] = fault.New(fault.NotFound, "unmounted")
		h.trimNow(t.Context())
		h.wantSteps(t, "a 0+1", "a 1+1", "a 2+1")
	})
}

func TestUnstageWaitsForOneStepOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(disk("a"))
		result := make(chan Stats)
		go func() { result <- h.trimNow(t.Context()) }()
		time.Sleep(500 * time.Millisecond) // of the fake clock: the first step is running
		err := h.table.Do(t.Context(), op.Spec{What: "unstage", Keys: []string{"a"}, Wait: 5 * time.Second}, func(context.Context) error {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.mountErrs["a"] = fault.New(fault.NotFound, "unmounted")
			return nil
		})
		if got := <-result; err != nil || got != (Stats{Bytes: 100}) {
			t.Errorf("got %+v, %v", got, err)
		}
		h.wantSteps(t, "a 0+1")
	})
}

func TestRunTrimsOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(disk("a"))
		trimmer := New(h, h, day, quiet.Logger())
		ctx, cancel := context.WithTimeout(t.Context(), 3*day+time.Hour)
		defer cancel()
		trimmer.Run(ctx)
		if got := trimmer.Stats().Trimmed; got != 3 {
			t.Errorf("%d trims in three days", got)
		}
	})
}
