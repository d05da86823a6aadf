package provision_test

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestParallelClonesShareTheirSource(t *testing.T) {
	const clones = 8
	for _, c := range []struct {
		source     volume.Source
		mode, verb string
		encrypted  bool
	}{
		{rig.OfSnapshot("tank/v@s"), "linked", "clone", false},
		{rig.OfVolume("tank/v"), "linked", "clone", false},
		{rig.OfVolume("tank/v"), "full", "get " + rig.Parent + "/v", false},
		{rig.OfSnapshot("tank/v@s"), "linked", "clone", true},
	} {
		rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
			source := rig.Request("v", protocol)
			if c.encrypted {
				e.AddKMS("a")
				source = rig.Encrypted("v", protocol)
			}
			e.MustCreate(source)
			e.WriteData("v", protocol, "data")
			e.MustSnapshot("s", "tank/v")
			unblock, entered := make(chan struct{}), make(chan struct{}, 64)
			g := &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: c.verb, Unblock: unblock, Entered: entered}
			e.Config.ZFS = g
			e.Start()
			done := make(chan error, clones)
			for i := range clones {
				go func() {
					_, err := e.Create(t.Context(), rig.With(rig.From(rig.Request(fmt.Sprint("c", i), protocol), c.source), "cloneMode", c.mode))
					done <- err
				}()
			}
			waitForAll := func() {
				for range clones {
					select {
					case <-entered:
					case err := <-done:
						close(unblock)
						t.Fatalf("%+v: a call ended early: %v", c, err)
					}
				}
			}
			waitForAll()
			if c.mode == "full" { // a copy reads its source once before it takes the lock
				first := unblock
				unblock = make(chan struct{})
				g.Unblock = unblock
				close(first)
				waitForAll()
			}
			rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Busy, "CreateVolume", "tank/v")
			rig.WantKind(t, e.DeleteSnapshot(t.Context(), "tank/v@s"), fault.Busy)
			close(unblock)
			for range clones {
				rig.Must(t, <-done)
			}
			for i := range clones {
				e.WantData(fmt.Sprint("c", i), protocol, "data")
			}
			rig.Must(t, e.Delete(t.Context(), "tank/v"))
		})
	}
}
