package client

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

var rollbackTarget = rollback.Target{VolumeID: "shop/data", Snapshot: "s"}

func addChangedVolume(e *rig.Env) {
	v := e.MustCreate(rig.OwnedBy("data", "shop", "pvc-1"))
	e.WriteData("v", "nfs", "old")
	e.MustSnapshot("s", v.ID)
	e.WriteData("v", "nfs", "new")
}

// hostsWithDaemon returns a storage host whose daemon answers the given calls, and the function that stops that daemon.
func hostsWithDaemon(t *testing.T, commands *admin.Server) (_ *Hosts, stop func() error) {
	root, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	rig.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(root) })
	set := &pflag.FlagSet{}
	flags := config.Bind(set)
	rig.Must(t, set.Parse([]string{"--pool=tank=tank/csi", "--address=" + rig.Address, "--host-root=" + root}))
	c, err := flags.Load()
	rig.Must(t, err)
	socket, err := api.Socket(c)
	rig.Must(t, err)
	rig.Must(t, os.MkdirAll(filepath.Dir(socket), 0o700))
	l, err := net.Listen("unix", socket)
	rig.Must(t, err)
	server := commands.HTTP(t.Context())
	go func() { _ = server.Serve(l) }() // ends with the Close below
	t.Cleanup(func() { rig.Must(t, server.Close()) })
	return &Hosts{Config: c}, server.Close
}

func hostsWithPools(volumes *controller.Service) *Hosts {
	h := &Hosts{}
	h.usePools(volumes)
	return h
}

func plan(t *testing.T, h *Hosts) (_ rollback.Proposal, apply func(rollback.Request) error, _ error) {
	p, err := Call(t.Context(), h, api.PlanRollback, rollbackTarget, nil)
	return p, func(r rollback.Request) error {
		_, err := Call(t.Context(), h, api.ApplyRollback, r, nil)
		return err
	}, err
}

func TestRollbackInTheDaemon(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@auto"))
	h, stop := hostsWithDaemon(t, api.Host{Volumes: e.Service}.ForCommands())
	p, apply, err := plan(t, h)
	rig.Must(t, err)
	err = apply(p.Plan.Request(false))
	rig.WantKind(t, err, fault.Precondition, "--destroy-newer")
	err = apply(p.Plan.Request(true))
	rig.Must(t, err)
	e.WantData("v", "nfs", "old")
	if p.Source == nil || len(p.Source.Capabilities) == 0 {
		t.Errorf("the source of a claim is %+v", p.Source)
	}

	rig.Must(t, stop())
	rig.WantKind(t, apply(p.Plan.Request(true)), admin.ErrNotRunning)
}

func TestRollbackBesideADaemonWithOtherSettings(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	_, _, err := plan(t, hostsWithPools(e.PassiveService()))
	rig.WantKind(t, err, fault.Unavailable, "with the daemon's configuration")
}

func TestRollbackWithoutADaemon(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	rig.Must(t, e.Close())
	command := e.PassiveService()
	p, apply, err := plan(t, hostsWithPools(command))
	rig.Must(t, err)

	e.Start() // while the command waits for the answer
	rig.Must(t, e.Pools().Find("tank").Err())
	err = apply(p.Plan.Request(false))
	rig.WantKind(t, err, fault.Unavailable, "another process serves")
	e.WantData("v", "nfs", "new")

	rig.Must(t, e.Close())
	err = apply(p.Plan.Request(false))
	rig.Must(t, err)
	e.WantData("v", "nfs", "old")
	rig.Must(t, command.Close())
}

func TestRollbackOfADrainedPoolWithoutADaemon(t *testing.T) {
	m := rig.NewMovableHost(t)
	addChangedVolume(m.Env)
	rig.Must(t, m.DrainPool(false))
	rig.Must(t, m.Close())
	_, _, err := plan(t, hostsWithPools(m.PassiveService()))
	rig.WantKind(t, err, fault.Unavailable, "drained")
	if got := m.Property(rig.Parent+"/v", "mounted"); got != "no" {
		t.Errorf("mounted is %s in the drained pool", got)
	}
}
