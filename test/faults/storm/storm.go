// Package storm is a concurrent stress test over csi.v0 and csi.v1. Many callers use many
// volumes, with duplicated and cancelled calls. The final state is compared with a model.
package storm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/poll"
)

// World describes the driver under test and the load.
type World struct {
	Conn *grpc.ClientConn
	// NodeID identifies the node that volumes are published to.
	NodeID string
	// Parameters are assigned to the volumes in rotation.
	Parameters []map[string]string
	SizeBytes  int64
	// Volumes, Callers and Calls size the load. Calls is the total for all callers.
	Volumes, Callers, Calls int
	// Seed determines the operations, but not their interleaving.
	Seed uint64
	// Timeout limits a call including its retries.
	Timeout time.Duration
}

// Seed returns TARN_SEED, which reproduces a failure, or a new seed if it is unset.
func Seed() (uint64, error) {
	s := os.Getenv("TARN_SEED")
	if s == "" {
		return uint64(time.Now().UnixNano()), nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("TARN_SEED is %q, and must be a number", s)
	}
	return n, nil
}

// Volume is the expected state of a volume.
type Volume struct {
	ID, Name   string
	Parameters map[string]string
	Exists     bool
	Published  bool
	// Snapshots holds the IDs of existing snapshots, which may outlive the volume.
	Snapshots map[string]bool
	taken     int
}

// Storm is a stress test and its model of the expected state.
type Storm struct {
	w       World
	v0      csiv0.ControllerClient
	v1      csi.ControllerClient
	volumes []*Volume
}

// New returns a Storm. It does not create volumes yet.
func New(w World) *Storm {
	s := &Storm{w: w, v0: csiv0.NewControllerClient(w.Conn), v1: csi.NewControllerClient(w.Conn)}
	for i := range w.Volumes {
		s.volumes = append(s.volumes, &Volume{
			Name: fmt.Sprintf("storm-%d", i), Parameters: w.Parameters[i%len(w.Parameters)], Snapshots: map[string]bool{}})
	}
	return s
}

// Volumes returns the model. It must not be used while calls are running.
func (s *Storm) Volumes() []*Volume { return s.volumes }

// Run generates the load. Each volume belongs to one caller, so the model is exact. Like an
// orchestrator, a caller sometimes duplicates or cancels a call.
func (s *Storm) Run(ctx context.Context) error {
	errs := make([]error, s.w.Callers)
	var callers sync.WaitGroup
	for c := range s.w.Callers {
		callers.Go(func() {
			random := rand.New(rand.NewPCG(s.w.Seed, uint64(c)))
			var own []*Volume
			for i := c; i < len(s.volumes); i += s.w.Callers {
				own = append(own, s.volumes[i])
			}
			for range s.w.Calls / s.w.Callers {
				if err := s.step(ctx, random, own[random.IntN(len(own))]); err != nil {
					errs[c] = err
					return
				}
			}
		})
	}
	callers.Wait()
	return errors.Join(errs...)
}

// Drain deletes everything.
func (s *Storm) Drain(ctx context.Context) error {
	errs := make([]error, s.w.Callers)
	var callers sync.WaitGroup
	for c := range s.w.Callers {
		callers.Go(func() {
			random := rand.New(rand.NewPCG(s.w.Seed, uint64(c)))
			for i := c; i < len(s.volumes) && errs[c] == nil; i += s.w.Callers {
				errs[c] = s.end(ctx, random, s.volumes[i])
			}
		})
	}
	callers.Wait()
	return errors.Join(errs...)
}

func (s *Storm) end(ctx context.Context, random *rand.Rand, v *Volume) error {
	var err error
	if v.Published {
		err = s.unpublish(ctx, random, v)
	}
	if err == nil && v.Exists {
		err = s.remove(ctx, random, v)
	}
	for id := range maps.Clone(v.Snapshots) {
		if err == nil {
			err = s.removeSnapshot(ctx, random, v, id)
		}
	}
	return err
}

func (s *Storm) step(ctx context.Context, random *rand.Rand, v *Volume) error {
	switch {
	case !v.Exists && len(v.Snapshots) > 0 && random.IntN(2) == 0:
		return s.removeSnapshot(ctx, random, v, slices.Min(slices.Collect(maps.Keys(v.Snapshots))))
	case !v.Exists:
		return s.create(ctx, random, v)
	}
	switch random.IntN(7) {
	case 0:
		return s.create(ctx, random, v) // must be idempotent
	case 1, 2:
		if v.Published {
			return s.unpublish(ctx, random, v)
		}
		return s.publish(ctx, random, v)
	case 3:
		return s.publish(ctx, random, v) // may already be published
	case 4:
		return s.snapshot(ctx, random, v)
	case 5:
		if len(v.Snapshots) > 0 {
			return s.removeSnapshot(ctx, random, v, slices.Min(slices.Collect(maps.Keys(v.Snapshots))))
		}
		return s.snapshot(ctx, random, v)
	default:
		return s.remove(ctx, random, v)
	}
}

// callUntilDone retries a call until it succeeds. It randomly cancels the first attempt or
// sends two at once. All successful responses must be equal.
func (s *Storm) callUntilDone(ctx context.Context, random *rand.Rand, what string, call func(context.Context) (string, error)) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.w.Timeout)
	defer cancel()
	if random.IntN(4) == 0 {
		short, giveUp := context.WithTimeout(ctx, time.Duration(random.Int64N(int64(300*time.Millisecond))))
		_, err := call(short)
		giveUp()
		if err != nil && !isRetryable(err) {
			return "", fmt.Errorf("%s, given up: %w", what, err)
		}
	}
	duplicates := 1
	if random.IntN(4) == 0 {
		duplicates = 2
	}
	var mu sync.Mutex
	var answers []string
	var errs []error
	var both sync.WaitGroup
	for range duplicates {
		both.Go(func() {
			answer, err := s.repeat(ctx, call)
			mu.Lock()
			defer mu.Unlock()
			answers, errs = append(answers, answer), append(errs, err)
		})
	}
	both.Wait()
	if err := errors.Join(errs...); err != nil {
		return "", fmt.Errorf("%s: %w", what, err)
	}
	if answers[0] != answers[len(answers)-1] {
		return "", fmt.Errorf("%s: two answers, %q and %q", what, answers[0], answers[1])
	}
	return answers[0], nil
}

// isRetryable reports whether a retry may succeed.
func isRetryable(err error) bool {
	switch status.Code(err) {
	case codes.Aborted, codes.Unavailable, codes.Canceled, codes.DeadlineExceeded:
		return true
	}
	return false
}

func (s *Storm) repeat(ctx context.Context, call func(context.Context) (string, error)) (string, error) {
	var answer string
	err := poll.Poller{}.Every(20*time.Millisecond).Wait(ctx, "an answer", func() (err error) {
		if answer, err = call(ctx); err != nil && isRetryable(err) {
			return err
		}
		return poll.Stop(err)
	})
	return answer, err
}

func (s *Storm) create(ctx context.Context, random *rand.Rand, v *Volume) error {
	old := random.IntN(2) == 0
	id, err := s.callUntilDone(ctx, random, "create "+v.Name, func(ctx context.Context) (string, error) {
		if old {
			r, err := s.v0.CreateVolume(ctx, &csiv0.CreateVolumeRequest{
				Name: v.Name, CapacityRange: &csiv0.CapacityRange{RequiredBytes: s.w.SizeBytes}, Parameters: v.Parameters,
				VolumeCapabilities: []*csiv0.VolumeCapability{capabilityV0()}})
			return r.GetVolume().GetId(), err
		}
		r, err := s.v1.CreateVolume(ctx, &csi.CreateVolumeRequest{
			Name: v.Name, CapacityRange: &csi.CapacityRange{RequiredBytes: s.w.SizeBytes}, Parameters: v.Parameters,
			VolumeCapabilities: []*csi.VolumeCapability{capability()}})
		return r.GetVolume().GetVolumeId(), err
	})
	if err != nil {
		return err
	}
	if v.ID != "" && v.ID != id {
		return fmt.Errorf("create %s: the id is %s, and was %s", v.Name, id, v.ID)
	}
	v.ID, v.Exists = id, true
	return nil
}

// remove deletes a volume, or expects a refusal if the volume is published.
func (s *Storm) remove(ctx context.Context, random *rand.Rand, v *Volume) error {
	old := random.IntN(2) == 0
	_, err := s.callUntilDone(ctx, random, "delete "+v.ID, func(ctx context.Context) (string, error) {
		if old {
			_, err := s.v0.DeleteVolume(ctx, &csiv0.DeleteVolumeRequest{VolumeId: v.ID})
			return "", err
		}
		_, err := s.v1.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: v.ID})
		return "", err
	})
	if v.Published {
		if status.Code(err) != codes.FailedPrecondition {
			return fmt.Errorf("delete of the published %s: %w, want it to be refused", v.ID, err)
		}
		return nil
	}
	if err == nil {
		v.Exists = false
	}
	return err
}

func (s *Storm) publish(ctx context.Context, random *rand.Rand, v *Volume) error {
	old := random.IntN(2) == 0
	_, err := s.callUntilDone(ctx, random, "publish "+v.ID, func(ctx context.Context) (string, error) {
		if old {
			r, err := s.v0.ControllerPublishVolume(ctx, &csiv0.ControllerPublishVolumeRequest{
				VolumeId: v.ID, NodeId: s.w.NodeID, VolumeCapability: capabilityV0()})
			return fmt.Sprint(r.GetPublishInfo()), err
		}
		r, err := s.v1.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
			VolumeId: v.ID, NodeId: s.w.NodeID, VolumeCapability: capability()})
		return fmt.Sprint(r.GetPublishContext()), err
	})
	if err == nil {
		v.Published = true
	}
	return err
}

func (s *Storm) unpublish(ctx context.Context, random *rand.Rand, v *Volume) error {
	old := random.IntN(2) == 0
	_, err := s.callUntilDone(ctx, random, "unpublish "+v.ID, func(ctx context.Context) (string, error) {
		if old {
			_, err := s.v0.ControllerUnpublishVolume(ctx, &csiv0.ControllerUnpublishVolumeRequest{VolumeId: v.ID, NodeId: s.w.NodeID})
			return "", err
		}
		_, err := s.v1.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: v.ID, NodeId: s.w.NodeID})
		return "", err
	})
	if err == nil {
		v.Published = false
	}
	return err
}

func (s *Storm) snapshot(ctx context.Context, random *rand.Rand, v *Volume) error {
	v.taken++
	name := fmt.Sprintf("%s-s%d", v.Name, v.taken)
	id, err := s.callUntilDone(ctx, random, "snapshot "+name, func(ctx context.Context) (string, error) {
		r, err := s.v1.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: v.ID})
		return r.GetSnapshot().GetSnapshotId(), err
	})
	if err == nil {
		v.Snapshots[id] = true
	}
	return err
}

func (s *Storm) removeSnapshot(ctx context.Context, random *rand.Rand, v *Volume, id string) error {
	_, err := s.callUntilDone(ctx, random, "delete "+id, func(ctx context.Context) (string, error) {
		_, err := s.v1.DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: id})
		return "", err
	})
	if err == nil {
		delete(v.Snapshots, id)
	}
	return err
}

// Listed compares the driver's lists with the model.
func (s *Storm) Listed(ctx context.Context) error {
	var want, have []string
	for _, v := range s.volumes {
		if v.Exists {
			want = append(want, fmt.Sprint(v.ID, " published ", v.Published))
		}
		for id := range v.Snapshots {
			want = append(want, id)
		}
	}
	volumes, err := s.v1.ListVolumes(ctx, &csi.ListVolumesRequest{})
	if err != nil {
		return err
	}
	for _, e := range volumes.GetEntries() {
		have = append(have, fmt.Sprint(e.GetVolume().GetVolumeId(), " published ", len(e.GetStatus().GetPublishedNodeIds()) > 0))
	}
	snapshots, err := s.v1.ListSnapshots(ctx, &csi.ListSnapshotsRequest{})
	if err != nil {
		return err
	}
	for _, e := range snapshots.GetEntries() {
		have = append(have, e.GetSnapshot().GetSnapshotId())
	}
	return Same("the lists", want, have)
}

// Same returns an error if two lists differ, ignoring order.
func Same(what string, want, have []string) error {
	slices.Sort(want)
	slices.Sort(have)
	missing := slices.DeleteFunc(slices.Clone(want), func(s string) bool { return slices.Contains(have, s) })
	extra := slices.DeleteFunc(slices.Clone(have), func(s string) bool { return slices.Contains(want, s) })
	if len(want) == len(have) && len(missing) == 0 && len(extra) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %d, want %d; missing %v, too many %v", what, len(have), len(want), missing, extra)
}

func capability() *csi.VolumeCapability {
	return &csi.VolumeCapability{
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	}
}

func capabilityV0() *csiv0.VolumeCapability {
	return &csiv0.VolumeCapability{
		AccessMode: &csiv0.VolumeCapability_AccessMode{Mode: csiv0.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		AccessType: &csiv0.VolumeCapability_Mount{Mount: &csiv0.VolumeCapability_MountVolume{}},
	}
}
