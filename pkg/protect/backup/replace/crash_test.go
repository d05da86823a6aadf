package replace

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// crashed returns a host whose daemon was killed in an exchange, and a new one that has only opened its pools.
func crashed(t *testing.T, commands int, isUndo bool) (h *host, req Request, hasEnded bool) {
	h = newHost(t, rig.SecondPool)
	rig.Must(t, errors.Join(h.Pool.Make("tank/other"), h.Reconcile(t.Context())))
	req = replacing(h.MustCreate(request("a", volume.NFS)).ID, h.MustCreate(request("b", volume.ISCSI, "pool", h.Config.Pools[1].Name)).ID)
	for _, text := range []string{"good", "bad"} {
		for _, id := range req.Volumes {
			h.write(id, text)
		}
		if text == "good" {
			h.backUp()
		}
	}
	if isUndo {
		h.mustRun(req)
		req.Undo = true
	}
	c := h.mustPrepare(req)
	h.Pool.CutAfter(commands, rig.ErrKilled)
	_, err := h.service.Exchange(t.Context(), c, silent)
	h.Pool.Heal()
	rig.Must(t, h.Close())
	cfg := h.Config
	cfg.Exporters = map[string]export.Exporter{volume.NFS: rig.NopExporter{}, volume.ISCSI: rig.NopExporter{}}
	service, startErr := controller.New(cfg)
	rig.Must(t, startErr)
	h.Service = service
	h.connect()
	for _, p := range h.Pools().All() {
		rig.Must(t, p.Open(t.Context()))
	}
	return h, req, err == nil
}

func TestACrashAtAnyStepReplacesAllVolumesOrNone(t *testing.T) {
	for _, isUndo := range []bool{false, true} {
		before, after := "bad bad", "good good"
		if isUndo {
			before, after = after, before
		}
		suspensions := 0
		for commands, hasEnded := 1, false; !hasEnded && !t.Failed(); commands++ {
			t.Run(fmt.Sprint(isUndo, "/", commands), func(t *testing.T) {
				var h *host
				var req Request
				h, req, hasEnded = crashed(t, commands, isUndo)
				_, err := h.Publish(t.Context(), rig.To(volume.Volume{ID: req.Volumes[0]}, rig.NodeA))
				if errors.Is(err, fault.Unavailable) {
					suspensions++
				} else {
					rig.Must(t, errors.Join(err, h.Unpublish(t.Context(), req.Volumes[0], rig.NodeA)))
					h.wantEither(before, after, req)
				}
				rig.Must(t, errors.Join(h.Reconcile(t.Context()), h.Reconcile(t.Context())))
				if h.wantEither(before, after, req) == before {
					h.mustRun(req)
				}
				h.wantTexts(after, req.Volumes...)
				for _, id := range req.Volumes {
					h.use(id)
				}
				req.Undo = true
				h.mustRun(req)
				h.wantTexts(before, req.Volumes...)
			})
		}
		if suspensions == 0 {
			t.Error("no crash has left an exchange unfinished")
		}
	}
}

func (h *host) wantEither(before, after string, req Request) string {
	h.T.Helper()
	got := h.texts(req.Volumes...)
	if got != before && got != after {
		h.T.Errorf("the volumes have %q", got)
	}
	return got
}
