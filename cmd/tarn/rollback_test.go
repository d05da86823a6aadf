package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// dialogHost has the volume of the claim shop/data. It holds "new", and its snapshot "s" holds "old".
type dialogHost struct{ *rig.Env }

func newDialogHost(t *testing.T) dialogHost {
	h := dialogHost{rig.New(t)}
	h.MustCreate(rig.OwnedBy("data", "shop", "pvc-1"))
	h.WriteData("v", "nfs", "old")
	h.MustSnapshot("s", "tank/v")
	rig.Must(t, h.Pool.Write(rig.Parent+"/v", 3<<20))
	h.WriteData("v", "nfs", "new")
	return h
}

// run runs the dialog, and checks the volume's data afterwards.
func (h dialogHost) run(d rollbackDialog, format, snapshot, wantData string) (stdout, stderr string, err error) {
	h.T.Helper()
	var out, errs strings.Builder
	d.out, d.driver = &printer{command: &cobra.Command{}, format: format}, rig.Driver
	d.out.command.SetOut(&out)
	d.out.command.SetErr(&errs)
	if d.ask == nil {
		d.ask = func(context.Context) error { h.T.Error("the command asked"); return nil }
	}
	p, err := h.Reverter().Plan(h.T.Context(), rollback.Target{VolumeID: "tank/v", Snapshot: snapshot})
	rig.Must(h.T, err)
	err = d.run(h.T.Context(), p, h.Reverter().Apply)
	h.WantData("v", "nfs", wantData)
	wantOnPage(h.T, errs.String())
	return out.String(), strings.Join(strings.Fields(errs.String()), " "), err
}

func wantWords(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%q is missing from:\n%s", word, text)
		}
	}
}

func TestRollbackShowsTheLossAndAsks(t *testing.T) {
	h, declined := newDialogHost(t), errors.New("declined")
	rig.Must(t, h.Pool.TakeSnapshot(rig.Parent+"/v@auto"))
	_, stderr, err := h.run(rollbackDialog{yes: true}, "", "s", "new")
	rig.WantKind(t, err, exitCode(1))
	wantWords(t, stderr, "--destroy-newer")

	_, stderr, err = h.run(rollbackDialog{destroyNewer: true, dryRun: true, yes: true}, "", "s", "new")
	rig.Must(t, err)
	wantWords(t, stderr, "shop/data (tank/v)", "since then: 3Mi", "It also destroys", "- auto (foreign")

	_, _, err = h.run(rollbackDialog{destroyNewer: true, ask: func(context.Context) error { return declined }}, "", "s", "new")
	rig.WantKind(t, err, declined)

	for _, meanwhile := range []func(context.Context) error{
		func(context.Context) error { return h.Pool.TakeSnapshot(rig.Parent + "/v@late") },
		func(context.Context) error {
			defer h.WriteData("v", "nfs", "new")
			return h.Pool.Write(rig.Parent+"/v", 1<<20)
		},
	} {
		_, _, err = h.run(rollbackDialog{destroyNewer: true, ask: meanwhile}, "", "s", "new")
		rig.WantKind(t, err, fault.Aborted, "repeat the command")
	}

	stdout, _, err := h.run(rollbackDialog{destroyNewer: true, ask: func(context.Context) error { return nil }}, "", "s", "old")
	rig.Must(t, err)
	wantWords(t, stdout, "rolled back shop/data (tank/v) to s")
}

func TestRefusedRollbackPrintsAClaim(t *testing.T) {
	h := newDialogHost(t)
	rig.Must(t, h.Pool.TakeSnapshot(rig.Parent+"/v@auto"))
	h.MustSnapshot("later", "tank/v")
	d := rollbackDialog{yes: true, destroyNewer: true, classes: kube.Classes{"nfs": "tarn-nfs"}}
	stdout, stderr, err := h.run(d, "", "s", "new")
	rig.WantKind(t, err, exitCode(1))
	wantWords(t, stderr, "- later (tarn", "is a VolumeSnapshot")
	wantWords(t, stdout, "snapshotHandle: tank/v@s", "name: data-restored", "storageClassName: tarn-nfs")

	raw, _, err := h.run(d, formatJSON, "s", "new")
	var outcome rollbackOutcome
	if json.Unmarshal([]byte(raw), &outcome) != nil || err == nil || outcome.RolledBack || outcome.RestoreClaim != stdout || len(outcome.Newer) != 2 || len(outcome.Refusals) != 1 {
		t.Errorf("%v:\n%s", err, raw)
	}

	stdout, stderr, err = h.run(d, "", "auto", "new")
	if wantWords(t, stderr, "tarn clone tank/v auto"); stdout != "" || err == nil {
		t.Errorf("a foreign snapshot gets the claim %q: %v", stdout, err)
	}
}

func TestOnlyYesConfirms(t *testing.T) {
	for answer, want := range map[string]bool{"yes\n": true, " YES ": true, "y\n": false, "\nyes\n": false, "": false, "yes please\n": false} {
		if got := input.ReadsYes(t.Context(), strings.NewReader(answer)); got != want {
			t.Errorf("%q confirms: %t", answer, got)
		}
	}
}
