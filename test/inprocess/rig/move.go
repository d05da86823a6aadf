package rig

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MovableHost is a host with a movable pool. One NFS and one iSCSI volume are published.
type MovableHost struct {
	*Env
	CurrentImport atomic.Value
	// ReadGUID replaces the command that reads the GUID.
	ReadGUID                atomic.Pointer[func() (string, error)]
	ShareVolume, DiskVolume volume.Volume
	// MissingNodes and OnAwait determine how the nodes behave.
	MissingNodes []string
	OnAwait      func() error
	// Awaited lists the nodes that the last drain waited for.
	Awaited []string
}

// ImportID returns CurrentImport.
func (m *MovableHost) ImportID(string) (string, error) { return m.CurrentImport.Load().(string), nil }

// PoolProperty returns the values of SetGUID.
func (m *MovableHost) PoolProperty(context.Context, string, string) (string, error) {
	return (*m.ReadGUID.Load())()
}

// ReleasePool does nothing.
func (*MovableHost) ReleasePool(context.Context, []string) error { return nil }

// Missing returns the nodes that are in MissingNodes.
func (m *MovableHost) Missing(_ context.Context, _ string, nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return !slices.Contains(m.MissingNodes, n) })
}

// Await records the nodes in Awaited, and calls OnAwait.
func (m *MovableHost) Await(_ context.Context, _ string, nodes []string) error {
	m.Awaited = nodes
	return m.OnAwait()
}

// NewMovableHost starts a service, and creates and publishes both volumes.
func NewMovableHost(t *testing.T, change ...func(*controller.Config)) *MovableHost {
	m := &MovableHost{OnAwait: func() error { return nil }}
	m.CurrentImport.Store("first")
	m.SetGUID("42", nil)
	m.Env = New(t, append(change, func(c *controller.Config) { c.Movable = m })...)
	m.ShareVolume, m.DiskVolume = m.MustCreate(Request("share", volume.NFS)), m.MustCreate(Request("disk", volume.ISCSI))
	m.MustPublish(To(m.ShareVolume, NodeA))
	m.MustPublish(To(m.DiskVolume, NodeB))
	return m
}

// SetGUID sets the result of reading the pool's GUID.
func (m *MovableHost) SetGUID(guid string, err error) {
	m.ReadGUID.Store(new(func() (string, error) { return guid, err }))
}

// DrainPool drains the pool "tank".
func (m *MovableHost) DrainPool(force bool) error {
	_, err := m.Mover().Drain(m.T.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Minute, Force: force}, m, func(string) {})
	return err
}

// WantStates checks the reported states of iSCSI and NFS, in this order.
func (m *MovableHost) WantStates(want string) {
	m.T.Helper()
	var got []string
	for _, r := range m.Mover().Reports(m.T.Context()) {
		got = append(got, string(r.State))
	}
	if strings.Join(got, " ") != want {
		m.T.Errorf("the states are %q, want %q", got, want)
	}
}

// WantExported checks that each volume is exported to its node.
func (m *MovableHost) WantExported() {
	m.T.Helper()
	m.WantOpened("share 192.0.2.21 rw", "worker-b")
}

// WantServed checks that the pool is online, is exported and accepts a publish.
func (m *MovableHost) WantServed() {
	m.T.Helper()
	m.WantStates("online online")
	m.WantExported()
	m.MustPublish(To(m.ShareVolume, NodeA))
}
