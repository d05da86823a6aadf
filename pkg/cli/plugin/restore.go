package plugin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/apply"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (c *call) restore(ctx context.Context) error {
	if c.flag("path")+c.flag("to") != "" {
		return c.restoreFiles(ctx)
	}
	if c.isOn("apply") && c.wantsData() {
		return errors.New("cannot combine --apply with --output or --json: pass only one of them")
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	c.added = append(c.added, "--detach")
	if c.isOn("cancel") {
		return c.pass(ctx)
	}
	result := c.restoreVolumes(ctx)
	if hasFinished(result) && ctx.Err() == nil {
		c.followUp(ctx)
	}
	return result
}

func (c *call) restoreVolumes(ctx context.Context) error {
	if !c.isOn("apply") {
		return c.explainDetached(ctx, c.runAndPrint(ctx))
	}
	plan, err := c.planRestore(ctx)
	switch {
	case err != nil:
		return err
	case c.isOn("dry-run"):
		return c.pass(ctx)
	case plan.isComplete && plan.IsInPlace() && c.flag("as") != "":
		// Tarn would make another copy if a pod has written to the first.
		_, err := fmt.Fprintln(os.Stdout, "unchanged: each claim has its volume from an earlier command, and this one has not checked or restored its data.\n"+
			"Run `kubectl tarn describe` to check a claim, or pass another --as for a new copy.")
		return err
	}
	if err = c.explainDetached(ctx, c.runAndApply(ctx, plan.Plan)); err != nil {
		c.note("unless `kubectl tarn status` still lists this restore, repeat it with --at " + plan.newest.Format(time.RFC3339) + ", or it can take a newer backup")
	}
	return err
}

func (c *call) explainDetached(ctx context.Context, err error) error {
	if !c.isOn("dry-run") && (errors.Is(err, podexec.ErrLost) || err != nil && ctx.Err() != nil) {
		c.note("a restore that has started continues on the storage host: repeat the command to follow and finish it, or add --cancel to end it")
	}
	return err
}

// restorePlan is the result of a dry run.
type restorePlan struct {
	*apply.Plan
	// isComplete is false if that run has failed for some volumes. newest is the time of the newest backup.
	isComplete bool
	newest     time.Time
}

func (c *call) planRestore(ctx context.Context) (plan restorePlan, err error) {
	var out, messages bytes.Buffer
	var found struct {
		Backups []struct {
			Volume, Data string
			Owner        volume.Owner
			Time         time.Time
		}
	}
	result := c.runTarn(ctx, podexec.Streams{Out: &out, Err: &messages}, "--dry-run", "--json")
	if err := json.Unmarshal(out.Bytes(), &found); err != nil || len(found.Backups) == 0 || !hasFinished(result) {
		c.cmd.PrintErr(messages.String())
		return plan, cmp.Or(result, errors.Join(errors.New("cannot plan the restore: the dry run lists no backup"), err))
	}
	plan.Plan, plan.isComplete = c.newPlan(), result == nil
	for _, b := range found.Backups {
		if b.Time.After(plan.newest) {
			plan.newest = b.Time
		}
		pool := cmp.Or(c.flag("to-pool"), path.Dir(b.Volume))
		origin := append([]string{"backup", b.Data}, formatFlags(c.cmd.Flags(), "to-pool to-kms plaintext salvage")...)
		w := apply.Wish{Source: b.Owner, Claim: apply.Rename(b.Owner, c.flag("as")), Origin: strings.Join(origin, " ")}
		if c.flag("as") == "" {
			w.Handle = pool + "/" + path.Base(b.Volume)
		}
		err = errors.Join(err, plan.Add(ctx, w))
	}
	return plan, err
}
