package rollback_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const dataset = rig.Parent + "/v"

// fixture has the volume "v". It holds "new", and its snapshot "s" holds "old".
type fixture struct {
	*rig.Env
	v        volume.Volume
	protocol string
}

func newFixture(e *rig.Env, r provision.CreateRequest) fixture {
	f := fixture{e, e.MustCreate(r), r.Parameters["protocol"]}
	e.MustPublish(rig.To(f.v, rig.NodeA))
	f.write("old")
	e.MustSnapshot("s", f.v.ID)
	f.write("new")
	rig.Must(e.T, e.Unpublish(e.T.Context(), f.v.ID, ""))
	return f
}

func eachProtocol(t *testing.T, test func(t *testing.T, f fixture)) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		t.Parallel()
		test(t, newFixture(e, rig.Request("v", protocol)))
	})
}

func thick(protocol string) provision.CreateRequest {
	return rig.With(rig.Request("v", protocol), "thin", "false")
}

func (f fixture) write(data string) {
	rig.Must(f.T, f.Pool.Write(dataset, rig.MiB))
	f.WriteData("v", f.protocol, data)
}

func (f fixture) expand(bytes int64) {
	_, _, err := f.Expand(f.T.Context(), rig.Larger(f.v.ID, bytes, 0))
	rig.Must(f.T, err)
}

func (f fixture) plan(snapshot string) rollback.Plan {
	f.T.Helper()
	p, err := f.Reverter().Plan(f.T.Context(), rollback.Target{VolumeID: f.v.ID, Snapshot: snapshot})
	rig.Must(f.T, err)
	return p.Plan
}

func (f fixture) apply(r rollback.Request) error {
	_, err := f.Reverter().Apply(f.T.Context(), r)
	return err
}

// wantRolledBack rolls back to "s" and checks the data.
func (f fixture) wantRolledBack() {
	f.T.Helper()
	rig.Must(f.T, f.apply(f.plan("s").Request(true)))
	f.WantData("v", f.protocol, "old")
}

// wantUnchanged checks that a request fails, and leaves the data and all snapshots.
func (f fixture) wantUnchanged(r rollback.Request, kind error, words ...string) {
	f.T.Helper()
	before := f.history()
	rig.WantKind(f.T, f.apply(r), kind, words...)
	if after := f.history(); !slices.Equal(before, after) || f.Pool.Rollbacks() > 0 {
		f.T.Errorf("%q became %q after %d rollbacks", before, after, f.Pool.Rollbacks())
	}
}

// wantRefused checks that both the plan and the request report a refusal, even with --destroy-newer.
func (f fixture) wantRefused(snapshot string, words ...string) rollback.Plan {
	f.T.Helper()
	p := f.plan(snapshot)
	rig.WantKind(f.T, p.Check(true), fault.Precondition, words...)
	f.wantUnchanged(p.Request(true), fault.Precondition, words...)
	return p
}

func (f fixture) history() (names []string) {
	list, err := f.Pool.History(f.T.Context(), dataset)
	rig.Must(f.T, err)
	for _, d := range list[1:] {
		names = append(names, d.Name[len(dataset):])
	}
	return names
}

// space returns the size, the reservation and the rollback mark in ZFS.
func (f fixture) space() string {
	return fmt.Sprint(f.OwnProperties("v", "volsize", "refquota", "refreservation", volume.PropRollback))
}

func (f fixture) wantSpace(want string) {
	f.T.Helper()
	if got := f.space(); got != want {
		f.T.Errorf("the volume has %s, want %s", got, want)
	}
}

// hookedZFS calls a function before each rollback.
type hookedZFS struct {
	pool.ZFS
	before func()
}

func (z hookedZFS) Rollback(ctx context.Context, snapshot string) error {
	z.before()
	return z.ZFS.Rollback(ctx, snapshot)
}

func (f fixture) beforeRollback(hook func()) {
	f.Config.ZFS = hookedZFS{f.Config.ZFS, hook}
	f.Start()
}
