package client

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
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

func socketOf(t *testing.T, commands *admin.Server) string {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	rig.Must(t, err)
	server := commands.HTTP(t.Context())
	go func() { _ = server.Serve(l) }() // ends with the Close below
	t.Cleanup(func() { rig.Must(t, server.Close()) })
	return socket
}

func TestRollbackInTheDaemon(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@auto"))
	var commands admin.Server
	api.HandleRollback(&commands, e.Service)
	p, apply, err := planInDaemon(t.Context(), socketOf(t, &commands), rollbackTarget)
	rig.Must(t, err)
	_, err = apply(t.Context(), p.Plan.Request(false))
	rig.WantKind(t, err, fault.Precondition, "--destroy-newer")
	_, err = apply(t.Context(), p.Plan.Request(true))
	rig.Must(t, err)
	e.WantData("v", "nfs", "old")
	if p.Source == nil || len(p.Source.Capabilities) == 0 {
		t.Errorf("the source of a claim is %+v", p.Source)
	}
}

func TestRollbackWithAnOlderDaemon(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	var commands admin.Server
	api.HandleTrash(&commands, e.Service)
	_, _, err := planInDaemon(t.Context(), socketOf(t, &commands), rollbackTarget)
	rig.WantKind(t, err, fault.Precondition, "does not offer rollback", "restart the daemon with this version")

	// Version 0.1.0 has no socket for commands, but locks the pool.
	_, _, err = planHere(t.Context(), e.PassiveService(), rollbackTarget)
	rig.WantKind(t, err, fault.Unavailable, "restart an older daemon")
}

func TestRollbackWithoutADaemon(t *testing.T) {
	e := rig.New(t)
	addChangedVolume(e)
	rig.Must(t, e.Close())
	command := e.PassiveService()
	p, apply, err := planHere(t.Context(), command, rollbackTarget)
	rig.Must(t, err)

	e.Start() // while the command waits for the answer
	rig.Must(t, e.Pools().Find("tank").Err())
	_, err = apply(t.Context(), p.Plan.Request(false))
	rig.WantKind(t, err, fault.Unavailable, "another process serves")
	e.WantData("v", "nfs", "new")

	rig.Must(t, e.Close())
	_, err = apply(t.Context(), p.Plan.Request(false))
	rig.Must(t, err)
	e.WantData("v", "nfs", "old")
	rig.Must(t, command.Close())
}

func TestRollbackOfADrainedPoolWithoutADaemon(t *testing.T) {
	m := rig.NewMovableHost(t)
	addChangedVolume(m.Env)
	rig.Must(t, m.DrainPool(false))
	rig.Must(t, m.Close())
	_, _, err := planHere(t.Context(), m.PassiveService(), rollbackTarget)
	rig.WantKind(t, err, fault.Unavailable, "drained")
	if got := m.Property(rig.Parent+"/v", "mounted"); got != "no" {
		t.Errorf("mounted is %s in the drained pool", got)
	}
}
