package plugin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/trialclaim"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// detachTimeout limits the wait for Kubernetes to detach a volume whose last pod is gone.
const detachTimeout = 5 * time.Minute

// discardPlan has the JSON of `tarn backup discard --dry-run`, and the objects of that volume.
type discardPlan struct {
	State, Digest string
	Copy          struct {
		Volume, UUID string
		Owner        volume.Owner
	}
	objects trialclaim.Objects
	// explanation is the text for the user.
	explanation string
}

func (p discardPlan) isMissing() bool { return p.State == "missing" }

// discard removes the volume before its objects, so no claim is deleted unless the host has accepted its volume.
func (c *call) discard(ctx context.Context) error {
	cluster, err := c.prepareDiscard(ctx)
	if err != nil {
		return err
	}
	plan, err := c.awaitDiscardPlan(ctx, cluster)
	if err != nil {
		return err
	}
	switch isMissing := plan.isMissing(); {
	case isMissing && plan.objects.Volume == nil:
		_, err := fmt.Fprintln(os.Stdout, terminal.EscapeLine("nothing to discard: there is no volume "+c.args[0]))
		return err
	case isMissing && !plan.objects.IsMarked():
		return fmt.Errorf("volume %s is missing, but this command has not removed it: restore it, or delete %s with kubectl", c.args[0], strings.Join(plan.objects.Names(), " and "))
	case isMissing:
		plan.explanation = "An earlier command has removed the volume.\n"
	}
	if err := cluster.CheckRights(ctx, plan.objects); err != nil {
		return err
	}
	c.cmd.PrintErr(plan.explanation)
	c.printLines("These objects are deleted:", plan.objects.Names())
	if c.isOn("dry-run") {
		return nil
	}
	if err := c.confirm(ctx, "Discard the copy? Type yes: ", "removal"); err != nil {
		return err
	}
	return c.carryOutDiscard(ctx, cluster, plan)
}

// carryOutDiscard reads the objects again, because a confirmation can take hours.
func (c *call) carryOutDiscard(ctx context.Context, cluster trialclaim.Cluster, plan discardPlan) error {
	now, err := cluster.Find(ctx, c.args[0])
	if err != nil {
		return err
	}
	if !now.IsSame(plan.objects) {
		return errors.New("nothing changed: the claim or its PersistentVolume has been replaced meanwhile: repeat the command")
	}
	plan.objects = now
	if !plan.isMissing() {
		if err := c.discardVolume(ctx, cluster, plan); err != nil {
			return err
		}
	}
	if err := cluster.Delete(ctx, plan.objects, os.Stdout); err != nil {
		return fmt.Errorf("%w\nthe volume is removed, so repeat the command to finish", err)
	}
	return nil
}

// prepareDiscard connects, and replaces the argument by the volume's ID if a PersistentVolume has it.
func (c *call) prepareDiscard(ctx context.Context) (cluster trialclaim.Cluster, _ error) {
	r := &c.volumes[0]
	if err := r.lookUp(ctx, c.kube); err != nil {
		return cluster, err
	}
	switch {
	case r.pv != nil && r.pv.Spec.CSI.VolumeHandle == "":
		return cluster, fmt.Errorf("%s belongs to another driver: its PersistentVolume does not use CSI", r.text)
	case r.pv != nil:
		c.args[0] = r.pv.Spec.CSI.VolumeHandle
	case r.claim != nil:
		return cluster, fmt.Errorf("claim %s is not bound: to discard a copy that waits for it, name the copy as pv/NAME", r.text)
	}
	if err := c.connect(ctx); err != nil {
		return cluster, err
	}
	cluster = trialclaim.Cluster{Client: c.kube, Driver: c.installation.Driver}
	if isClaimGone := r.claim == nil && r.name.Claim != ""; !isClaimGone {
		return cluster, nil
	}
	id, err := cluster.FormerVolume(ctx, r.name)
	c.args[0] = cmp.Or(id, c.args[0])
	return cluster, err
}

func (c *call) awaitDiscardPlan(ctx context.Context, cluster trialclaim.Cluster) (discardPlan, error) {
	limited, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	needsNote := install.TerminalOf(os.Stderr) != nil
	for range (retry.Backoff{First: time.Second, Max: 5 * time.Second}).Attempts(limited) {
		plan, err := c.planDiscard(ctx, cluster)
		if err != nil || plan.State != "published" {
			return plan, err
		}
		if needsNote {
			needsNote = false
			c.note("waiting until no node has the volume")
		}
	}
	return discardPlan{}, fmt.Errorf("a node still has volume %s: see `kubectl get volumeattachments`: %w", c.args[0], limited.Err())
}

func (c *call) planDiscard(ctx context.Context, cluster trialclaim.Cluster) (plan discardPlan, err error) {
	var out, messages bytes.Buffer
	result := c.runTarn(ctx, podexec.Streams{Out: &out, Err: &messages}, "--dry-run", "--json")
	parseErr := json.Unmarshal(out.Bytes(), &plan)
	if parseErr != nil || result != nil && plan.State != "published" {
		c.cmd.PrintErr(messages.String())
		return plan, cmp.Or(result, fmt.Errorf("cannot read the plan: %w", parseErr))
	}
	plan.explanation, c.args[0] = messages.String(), cmp.Or(plan.Copy.Volume, c.args[0])
	if plan.objects, err = cluster.Find(ctx, c.args[0]); err != nil || plan.isMissing() {
		return plan, err
	}
	return plan, plan.objects.CheckOwner(plan.Copy.Owner)
}

func (c *call) discardVolume(ctx context.Context, cluster trialclaim.Cluster, plan discardPlan) error {
	if err := cluster.Mark(ctx, plan.objects, plan.Copy.UUID); err != nil {
		return err
	}
	err := c.runTarn(ctx, podexec.Streams{Out: os.Stdout}, "--confirmed="+plan.Digest)
	if err != nil {
		c.note("no object was deleted: repeat the command to see the state of the copy, and to finish")
	}
	return err
}
