package provision_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func claimed(r provision.CreateRequest, namespace string) provision.CreateRequest {
	r.Parameters = class.Merge(r.Parameters, record.OwnerParameters(volume.Owner{Namespace: namespace, Claim: r.Name}))
	return r
}

func TestProtectSelectsAndChangesVolumes(t *testing.T) {
	e := rig.New(t, withTargets)
	e.MustCreate(claimed(rig.Request("a", volume.NFS), "shop"))
	e.MustCreate(claimed(rig.With(rig.Request("b", volume.NFS), "thin", "false"), "blog"))
	e.MustCreate(rig.With(rig.Request("inline", volume.NFS), class.ParamEphemeral, "true"))
	type request = provision.ProtectRequest
	set := func(key, value string) map[string]string { return map[string]string{key: value} }
	for _, c := range []struct {
		request
		kind error
		want string
	}{
		{request{Namespace: "shop", Parameters: set("backup", "offsite")}, nil, "tank/a||last=3,daily=7,weekly=4,monthly=6|;"},
		{request{Volumes: []string{"blog/b"}, Parameters: set("snapshots", "daily=7")}, nil, "tank/b|daily=7||a thick;"},
		{request{All: true, Parameters: set("backups", "daily=1")}, fault.Invalid, ""},
		{request{Volumes: []string{"a", "inline"}, Parameters: set("snapshots", "daily=1")}, fault.Invalid, ""},
		{request{Volumes: []string{"a", "typo"}, Parameters: set("snapshots", "daily=1")}, fault.NotFound, ""},
		{request{Parameters: set("snapshots", "daily=1")}, fault.NotFound, ""},
		{request{All: true}, nil, "tank/a||last=3,daily=7,weekly=4,monthly=6|;tank/b|daily=7||a thick;"},
	} {
		got := ""
		err := e.Provisioner().Protect(t.Context(), c.request, func(p report.Protection) {
			got += fmt.Sprintf("%s|%s|%s|%.7s;", p.Volume, p.Snapshots, p.Backups, p.Warning)
		})
		if got != c.want || !errors.Is(err, c.kind) {
			t.Errorf("%+v gives %q and %v", c.request, got, err)
		}
	}
}

func TestCloneOfAScheduledSnapshot(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(claimed(rig.Encrypted("v", protocol, "snapshots", "daily=1"), "shop"))
		e.WriteData("v", protocol, "old")
		now := time.Now()
		rig.Must(t, e.Reconcile(t.Context()))
		e.Scheduler().Check(t.Context(), e.Pools().Find("tank"), now)
		e.WriteData("v", protocol, "new")
		size, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 2*v.CapacityBytes, 0))
		rig.Must(t, errors.Join(err, e.Modify(t.Context(), v.ID, map[string]string{"zfs.sync": "always"})))

		name := record.ScheduledName(now)
		for as, want := range map[string]string{"": "shop/v-restored", "copy": "shop/copy", "test/": "test/v"} {
			req := provision.CloneRequest{Volume: "shop/v", Snapshot: name, As: as, Full: as == "copy"}
			for _, existed := range []bool{false, true} {
				c, err := e.Provisioner().CloneScheduled(t.Context(), req)
				rig.Must(t, err)
				e.WantData(c.Volume.Name, protocol, "old")
				r := wantPolicy(t, e, c.Volume.Name, "||")
				if c.Existed != existed || c.Volume.Owner.String() != want || r.SizeBytes != size || !r.IsEncrypted() ||
					e.Property(r.Dataset.Name, "sync") != "always" || (e.Property(r.Dataset.Name, "origin") == "") != req.Full {
					t.Errorf("%+v gives %+v", req, c)
				}
			}
		}
		for req, kind := range map[provision.CloneRequest]error{
			{Volume: "v", Snapshot: "nightly"}:                                fault.NotFound,
			{Volume: "v", Snapshot: "tank/other@" + name}:                     fault.NotFound,
			{Volume: "v", Snapshot: name, As: "a/b/c"}:                        fault.Invalid,
			{Volume: "v", Snapshot: record.ScheduledName(now.Add(time.Hour))}: fault.NotFound,
		} {
			_, err := e.Provisioner().CloneScheduled(t.Context(), req)
			rig.WantKind(t, err, kind)
		}
	}, rig.WithKMS(t))
}

func TestAnAdoptedReplicaKeepsItsPolicy(t *testing.T) {
	e := rig.New(t, withTargets)
	e.MustCreate(rig.With(rig.With(rig.Request("v", volume.NFS), "snapshots", "daily=7"), "backup", "offsite"))
	e.Replicate("v", "tank/replica")
	_, err := e.NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/replica"})
	rig.Must(t, err)
	wantPolicy(t, e, "replica", "daily=7|offsite|")
}
