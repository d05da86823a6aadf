package move_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func newFailoverHost(t *testing.T) (*rig.MovableHost, *pool.Failover) {
	f := &pool.Failover{Host: "a", CheckImport: func() error { return nil }}
	return rig.NewMovableHost(t, func(c *controller.Config) { c.Pools[0].Failover, c.StaleAfter = f, time.Hour }), f
}

func bypassed() error { return errors.New("imported without DRBD") }

func TestImportWithoutDRBDIsNotServed(t *testing.T) {
	for name, remedy := range map[string]func(*rig.MovableHost){
		"import on DRBD": func(m *rig.MovableHost) {
			m.Config.Pools[0].Failover.CheckImport = func() error { return nil }
			m.CurrentImport.Store("third")
		},
		"undo the setup": func(m *rig.MovableHost) {
			m.Config.Pools[0].Failover = nil
			m.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, f := newFailoverHost(t)
			m.CurrentImport.Store("")
			rig.Must(t, m.Reconcile(t.Context()))
			m.WantExported()
			f.CheckImport = bypassed
			m.CurrentImport.Store("second")
			for _, err := range []error{m.Reconcile(t.Context()), m.Delete(t.Context(), "tank/other"), m.DrainPool(true)} {
				rig.WantKind(t, err, fault.Unavailable, "without DRBD")
			}
			_, err := m.Pools().Find("tank").ReadParent(t.Context())
			rig.WantKind(t, err, fault.Unavailable, "without DRBD")
			if last := m.Reconciler().Last().Pools; len(last) != 1 || last[0].Err == nil {
				t.Errorf("monitoring gets %+v", last)
			}
			m.WantStates("exported exported")
			m.WantOpened()
			remedy(m)
			rig.Must(t, m.Reconcile(t.Context()))
			m.WantServed()
		})
	}
}

func TestImportWithoutDRBDLosesItsExportsBesideAnUnreadablePool(t *testing.T) {
	m, f := newFailoverHost(t)
	m.Config.Pools = append(m.Config.Pools, pool.Config{Name: "other", Parent: "other/csi"})
	f.CheckImport = bypassed
	m.Start()
	m.WantOpened()
}

func TestFailoverPoolGetsNoAdviceToImport(t *testing.T) {
	m, _ := newFailoverHost(t)
	p := m.Pools().Find("tank")
	m.CurrentImport.Store("")
	p.Locate()
	m.Pool.CutAfter(0, zfs.ErrNotExist)
	_, read := p.ReadParent(t.Context())
	_, listed := p.ListVolumes(t.Context())
	rig.WantKind(t, read, fault.Unavailable, "tarn ha status")
	rig.WantKind(t, listed, fault.Unavailable, "tarn ha status")
	m.Pool.Heal()
}

func TestReportsNameTheReplacedImports(t *testing.T) {
	m, f := newFailoverHost(t)
	for _, step := range []struct{ host, id, want string }{
		{"a", "first", ""}, {"b", "2", "a/first"}, {"b", "2", "a/first"}, {"b", "3", "a/first"},
		{"a", "first", ""}, // the stale host must not claim to replace its successor
		{"a", "4", "b/3"},
	} {
		f.Host = step.host
		m.CurrentImport.Store(step.id)
		m.Start()
		if r := m.Mover().Reports(t.Context())[0]; strings.Join(r.Replaces, " ") != step.want || !r.HasFailover {
			t.Errorf("%v: the report is %+v", step, r)
		}
	}
}

func TestOtherPoolsRecordNoImport(t *testing.T) {
	parent, err := rig.NewMovableHost(t).Config.ZFS.Get(t.Context(), rig.Parent)
	rig.Must(t, err)
	if value, isSet := parent.Value(volume.PropImports); isSet {
		t.Errorf("the pool has recorded %q", value)
	}
}

// unmountedHost has no mounts, as after `zpool import -N`.
type unmountedHost struct{ pool.Host }

func (unmountedHost) Mounts(context.Context) (map[string]string, error) { return nil, nil }

func TestImportWithoutDRBDLosesItsExportsBeforeItIsMounted(t *testing.T) {
	m, f := newFailoverHost(t)
	m.Config.Host, f.CheckImport = unmountedHost{m.Config.Host}, bypassed
	m.Start()
	m.WantOpened()
}
