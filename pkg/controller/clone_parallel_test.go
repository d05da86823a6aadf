package controller_test

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestParallelClonesShareTheirSource(t *testing.T) {
	const clones = 8
	for _, c := range []struct {
		source     volume.Source
		mode, verb string
		encrypted  bool
	}{
		{ofSnapshot("tank/v@s"), "linked", "clone", false},
		{ofVolume("tank/v"), "linked", "clone", false},
		{ofVolume("tank/v"), "full", "get " + parent + "/v", false},
		{ofSnapshot("tank/v@s"), "linked", "clone", true},
	} {
		eachProtocol(t, func(t *testing.T, e *env, protocol string) {
			source := request("v", protocol)
			if c.encrypted {
				e.addKMS("a")
				source = withKey("v", protocol)
			}
			e.create(source)
			e.write("v", protocol, "data")
			e.snapshot("s", "tank/v")
			gate, entered := make(chan struct{}), make(chan struct{}, 64)
			g := &gated{ZFS: e.cfg.ZFS, verb: c.verb, gate: gate, entered: entered}
			e.cfg.ZFS = g
			e.start()
			done := make(chan error, clones)
			for i := range clones {
				go func() {
					_, err := e.Create(t.Context(), with(from(request(fmt.Sprint("c", i), protocol), c.source), "cloneMode", c.mode))
					done <- err
				}()
			}
			waitForAll := func() {
				for range clones {
					select {
					case <-entered:
					case err := <-done:
						close(gate)
						t.Fatalf("%+v: a call ended early: %v", c, err)
					}
				}
			}
			waitForAll()
			if c.mode == "full" { // a copy reads its source once before it takes the lock
				first := gate
				gate = make(chan struct{})
				g.gate = gate
				close(first)
				waitForAll()
			}
			wantKind(t, e.Delete(t.Context(), "tank/v"), fault.Busy, "CreateVolume", "tank/v")
			wantKind(t, e.DeleteSnapshot(t.Context(), "tank/v@s"), fault.Busy)
			close(gate)
			for range clones {
				must(t, <-done)
			}
			for i := range clones {
				e.wantData(fmt.Sprint("c", i), protocol, "data")
			}
			must(t, e.Delete(t.Context(), "tank/v"))
		})
	}
}
