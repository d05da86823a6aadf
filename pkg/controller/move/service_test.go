package move_test

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// wantService checks the pending protocols and HasExports, and a part of the problem.
func wantService(m *rig.MovableHost, state, problem string) {
	m.T.Helper()
	s, err := m.Mover().Service(m.T.Context(), "tank", m.Reconciler().Last())
	if err != nil || fmt.Sprint(s.Pending, s.HasExports) != state || (s.Problem == "") != (problem == "") || !strings.Contains(s.Problem, problem) {
		m.T.Errorf("got %+v, %v, want %s and %q", s, err, state, problem)
	}
}

// removeExports removes exports behind the controller's back.
func removeExports(m *rig.MovableHost, protocol string, most int) {
	m.T.Helper()
	e := m.Exporters(storage.Quiet())[protocol]
	list, err := e.List(m.T.Context())
	rig.Must(m.T, err)
	for _, st := range list[:min(most, len(list))] {
		rig.Must(m.T, e.Remove(m.T.Context(), st.UUID))
	}
}

func TestOnlyTheLossOfAllExportsIsAProblem(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.MustPublish(rig.To(m.MustCreate(rig.Request("second", volume.ISCSI)), rig.NodeB))
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantCommands("monitoring a healthy pool", 0, func() { wantService(m, "[] true", "") })
	removeExports(m, volume.ISCSI, 1)
	wantService(m, "[] true", "")
	removeExports(m, volume.ISCSI, 1)
	wantService(m, "[] true", "none of the published iscsi volumes")
	rig.Must(t, m.Reconcile(t.Context()))
	wantService(m, "[] true", "")
}

func TestUnpublishingTheLastVolumeIsNoProblem(t *testing.T) {
	m := rig.NewMovableHost(t)
	rig.Must(t, m.Reconcile(t.Context()))
	rig.Must(t, m.Unpublish(t.Context(), m.DiskVolume.ID, rig.NodeB))
	wantService(m, "[] true", "")
}

func TestAnUnannouncedPoolIsAProblem(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.Pool.SetState("SUSPENDED")
	wantService(m, "[tank.iscsi tank.nfs] true", "does not announce")
	m.Pool.SetState("ONLINE")
	rig.Must(t, m.DrainPool(false))
	wantService(m, "[tank.iscsi tank.nfs] false", "does not announce")
	_, err := m.Mover().Service(t.Context(), "other", m.Reconciler().Last())
	rig.WantKind(t, err, fault.Precondition, "no movable pool")
}

func TestAStoppedServerIsAProblem(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.Config.Exporters = m.Exporters(storage.Quiet())
	m.Config.Exporters[volume.NFS] = rig.DownExporter{}
	m.Start()
	wantService(m, "[tank.nfs] true", rig.DownExporter{}.Ready(t.Context()).Error())
}

// fullDisk cannot write an export.
type fullDisk struct{ rig.NopExporter }

func (fullDisk) Ensure(context.Context, export.Volume) error { return syscall.ENOSPC }

func TestAProtocolThatCannotBeExportedIsAProblemUnlessItWaitsForKeys(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.Config.Exporters = map[string]export.Exporter{volume.NFS: fullDisk{}, volume.ISCSI: fullDisk{}}
	m.Start()
	wantService(m, "[tank.iscsi tank.nfs] false", "no space left")
	last := m.Reconciler().Last()
	for i := range last.Pools[0].Volumes {
		last.Pools[0].Volumes[i].Locked = true
	}
	if s, err := m.Mover().Service(t.Context(), "tank", last); err != nil || s.Problem != "" || s.IsRestoring {
		t.Errorf("with locked volumes: %+v, %v", s, err)
	}
}
