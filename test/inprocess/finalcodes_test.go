package inprocess

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/node"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

var errToolKilled = errors.New("signal: killed")

// failingMounter reports an error for the calls with the numbers first to last,
// after they have taken effect.
type failingMounter struct {
	node.Mounter
	calls, first, last atomic.Int64
}

func (m *failingMounter) fail(nth, times int) {
	m.first.Store(m.calls.Load() + int64(nth))
	m.last.Store(m.first.Load() + int64(times) - 1)
}

func (m *failingMounter) result(err error) error {
	if n := m.calls.Add(1); m.first.Load() <= n && n <= m.last.Load() {
		return errToolKilled
	}
	return err
}

func (m *failingMounter) At(ctx context.Context, target string) ([]mount.Info, error) {
	list, err := m.Mounter.At(ctx, target)
	return list, m.result(err)
}

func (m *failingMounter) Mounts(ctx context.Context) ([]mount.Info, error) {
	list, err := m.Mounter.Mounts(ctx)
	return list, m.result(err)
}

func (m *failingMounter) Mount(ctx context.Context, source, target, fsType string, options, sensitive []string) (mount.Info, error) {
	mounted, err := m.Mounter.Mount(ctx, source, target, fsType, options, sensitive)
	return mounted, m.result(err)
}

func (m *failingMounter) Bind(ctx context.Context, source, target string, readOnly bool) error {
	return m.result(m.Mounter.Bind(ctx, source, target, readOnly))
}

func (m *failingMounter) Unmount(ctx context.Context, target string) error {
	return m.result(m.Mounter.Unmount(ctx, target))
}

// A failureRig calls RPCs by name on a driver whose tools can fail.
type failureRig struct {
	*orchestrator
	mounter         failingMounter
	snapshot, group string
}

// newFailureRig returns a driver that is ready for the RPC.
func newFailureRig(t *testing.T, protocol, rpc string) *failureRig {
	f := &failureRig{}
	f.orchestrator = newOrchestrator(t, protocol, func(p *Parts) { f.mounter.Mounter, p.Mounter = p.Mounter, &f.mounter })
	f.d.Storage.Pool.SetFresh(0)
	f.staging, f.target = f.d.Storage.Dir("staging"), f.d.Storage.Dir("target")
	f.prepare(rpc)
	return f
}

func (f *failureRig) prepare(rpc string) {
	c, ok := f.contracts()[rpc]
	if !ok {
		f.t.Fatalf("%s is missing from the table", rpc)
	}
	if c.after != "" {
		f.prepare(c.after)
		f.must(f.call(c.after))
	}
}

// v1Methods returns all RPCs of the specification by name.
func v1Methods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	services := csi.File_csi_proto.Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			all[string(methods.Get(j).Name())] = methods.Get(j)
		}
	}
	return all
}

// call sends the table's request and keeps what later requests need.
func (f *failureRig) call(rpc string) error {
	method := v1Methods()[rpc]
	output, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
	f.must(err)
	response := output.New().Interface()
	if err := f.conn.Invoke(f.t.Context(), fmt.Sprintf("/%s/%s", method.Parent().FullName(), rpc), f.contracts()[rpc].request, response); err != nil {
		return err
	}
	switch r := response.(type) {
	case *csi.CreateVolumeResponse:
		f.id = r.GetVolume().GetVolumeId()
	case *csi.ControllerPublishVolumeResponse:
		f.opened = r.GetPublishContext()
	case *csi.CreateSnapshotResponse:
		f.snapshot = r.GetSnapshot().GetSnapshotId()
	case *csi.CreateVolumeGroupSnapshotResponse:
		f.group, f.snapshot = r.GetGroupSnapshot().GetGroupSnapshotId(), r.GetGroupSnapshot().GetSnapshots()[0].GetSnapshotId()
	}
	return nil
}

// state describes the datasets, mounts, sessions and modified properties.
func (f *failureRig) state() string {
	d, err := f.d.Storage.Pool.Get(f.t.Context(), storage.Parent+"/v")
	if !errors.Is(err, zfs.ErrNotExist) {
		f.must(err)
	}
	compression, _ := d.Own("compression")
	return fmt.Sprint(f.d.Storage.Pool.Names(), f.d.Node.Left(), compression)
}

func (f *failureRig) steps() int { return f.d.Storage.Pool.Calls() + int(f.mounter.calls.Load()) }

// A stepFailure breaks the nth next step of the storage host or the node.
type stepFailure struct {
	name   string
	onNode bool
	// repeat means that an earlier call succeeded after its caller had timed out.
	repeat bool
	inject func(f *failureRig, n int)
}

var stepFailures = []stepFailure{
	{name: "zfs fails", inject: func(f *failureRig, n int) { f.d.Storage.Pool.FailNth(n, errToolKilled) }},
	{name: "zfs fails after its effect", inject: func(f *failureRig, n int) { f.d.Storage.Pool.FailAfterNth(n, errToolKilled) }},
	{name: "zfs keeps failing", inject: func(f *failureRig, n int) { f.d.Storage.Pool.CutAfter(n-1, errToolKilled) }},
	{name: "pool suspended", inject: func(f *failureRig, n int) { f.d.Storage.Pool.CutAfter(n-1, zfs.ErrSuspended) }},
	{name: "zfs fails in a repeat", repeat: true, inject: func(f *failureRig, n int) { f.d.Storage.Pool.FailNth(n, errToolKilled) }},
	{name: "mount fails", onNode: true, inject: func(f *failureRig, n int) { f.mounter.fail(n, 1) }},
	{name: "mount keeps failing", onNode: true, inject: func(f *failureRig, n int) { f.mounter.fail(n, 1000) }},
	{name: "mount fails in a repeat", onNode: true, repeat: true, inject: func(f *failureRig, n int) { f.mounter.fail(n, 1) }},
}

// try breaks step n of the RPC and checks the code against the contract. It
// reports whether the RPC failed, and whether it has a further step.
func (f *failureRig) try(rpc string, failure stepFailure, n int) (failed, more bool) {
	contract, initial := f.contracts()[rpc], f.state()
	if failure.repeat {
		f.must(f.call(rpc))
	}
	start := f.steps()
	failure.inject(f, n)
	err := f.call(rpc)
	more = err != nil || f.steps()-start > n
	f.d.Storage.Pool.Heal()
	f.mounter.fail(0, 0)
	switch code := status.Code(err); {
	case code == codes.OK, slices.Contains(contract.pending, code):
	case slices.Contains(infeasibleCodes, code):
		f.t.Errorf("the caller gives up after a temporary fault: %v", err)
	case contract.final == assumesSuccess:
		f.t.Errorf("the caller takes this for success: %v", err)
	case contract.final == assumesNoEffect && f.state() != initial:
		f.t.Errorf("%v is final, but %s became %s", err, initial, f.state())
	}
	f.must(f.call(rpc))
	return err != nil, more
}

// Every step of every RPC fails in turn. The caller's conclusion from the code must
// be true, and a repeat must succeed once the fault is gone.
func TestFinalCodes(t *testing.T) {
	for rpc := range v1Methods() {
		if slices.Contains(withoutContract, rpc) {
			continue
		}
		for _, protocol := range []string{"nfs", "iscsi", "cable"} {
			t.Run(rpc+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				provoked := false
				for _, failure := range stepFailures {
					for n, more := 1, failure.onNode == strings.HasPrefix(rpc, "Node"); more; n++ {
						more = false
						t.Run(fmt.Sprint(failure.name, " at step ", n), func(t *testing.T) {
							var failed bool
							failed, more = newFailureRig(t, protocol, rpc).try(rpc, failure, n)
							provoked = provoked || failed
						})
					}
				}
				if !provoked {
					t.Error("no fault made the RPC fail")
				}
			})
		}
	}
}

// pausedSnapshot keeps a volume busy until the test releases it.
type pausedSnapshot struct {
	pool.ZFS
	entered, release chan struct{}
}

func (z pausedSnapshot) Snapshot(ctx context.Context, s zfs.SnapshotSpec) error {
	close(z.entered)
	select {
	case <-z.release:
	case <-ctx.Done():
	}
	return z.ZFS.Snapshot(ctx, s)
}

// external-attacher 0.2 takes ABORTED for a finished detach, and 0.3 does the same
// with FAILED_PRECONDITION. The node would keep its access.
func TestFailedDetachIsPendingForEveryV0Attacher(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	o := newOrchestrator(t, "nfs", inZFS(func(z pool.ZFS) pool.ZFS { return pausedSnapshot{z, entered, release} }))
	o.must(o.make("v", o.parameters))
	detach := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := csiv0.NewControllerClient(o.conn).ControllerUnpublishVolume(ctx, &csiv0.ControllerUnpublishVolumeRequest{VolumeId: o.id})
		return err
	}
	wantPending := func(err error) {
		t.Helper()
		if code := status.Code(err); !slices.Contains(attacher02Pending, code) || !slices.Contains(usuallyPending, code) {
			t.Errorf("an attacher takes this for success: %v", err)
		}
	}
	for _, cause := range []error{errToolKilled, zfs.ErrNoKey, zfs.ErrBadValue} {
		o.d.Storage.Pool.CutAfter(0, cause)
		wantPending(detach(time.Minute))
	}
	o.d.Storage.Pool.Heal()

	done := make(chan error, 1)
	go func() {
		_, err := o.c.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: o.id})
		done <- err
	}()
	select {
	case <-entered:
	case err := <-done:
		t.Fatalf("the snapshot was not paused: %v", err)
	}
	wantPending(detach(300 * time.Millisecond))
	close(release)
	o.must(detach(time.Minute))
	o.must(<-done)
	if left := o.d.Storage.Exports(); len(left) > 0 {
		t.Errorf("still exported: %q", left)
	}
}
