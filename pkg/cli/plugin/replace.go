package plugin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/workloads"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// replacement is the JSON of `tarn backup restore --replace`.
type replacement struct {
	Digest  string
	Volumes []replacedVolume
}

type replacedVolume struct {
	Volume, State, Outgoing string
	Owner                   volume.Owner
}

func (v replacedVolume) isPending() bool { return v.State == "planned" || v.State == "ready" }

func (r replacement) isPending() bool {
	return slices.ContainsFunc(r.Volumes, replacedVolume.isPending)
}

// flagsFor returns the flags that run one step of a confirmed plan.
func (r replacement) flagsFor(step string) []string {
	flags := []string{"--step=" + step, "--confirmed=" + r.Digest}
	for _, v := range r.Volumes {
		if v.State == "skipped" {
			flags = append(flags, "--skipped="+v.Volume)
		}
	}
	return flags
}

func (c *call) isReplacement() bool {
	return c.path == "backup restore" && (c.isOn("replace") || c.isOn("undo"))
}

// replace runs each step as a command of its own. No command in the pod waits for the workloads, so none can start the
// exchange after the user's Ctrl-C.
func (c *call) replace(ctx context.Context) error {
	if err := c.prepareReplacement(ctx); err != nil {
		return err
	}
	if c.isOn("cancel") || c.wantsData() {
		return c.runTarn(ctx, podexec.Streams{Out: os.Stdout})
	}
	plan, err := c.runReplacementStep(ctx, "--dry-run")
	if err != nil || !plan.isPending() {
		return err
	}
	advice := c.adviseOn(ctx, plan)
	c.printLines("These workloads must stop for the exchange:", advice.Notes)
	if c.isOn("dry-run") {
		return nil
	}
	if err := c.confirm(ctx, help.ReplacementQuestion, "replacement"); err != nil {
		return err
	}
	if err := c.runTarn(ctx, podexec.Streams{Out: os.Stdout}, plan.flagsFor("restore")...); err != nil {
		c.note(help.ReplacementWaits)
		return err
	}
	return c.exchange(ctx, plan, advice)
}

func (c *call) prepareReplacement(ctx context.Context) error {
	switch {
	case c.isOn("apply") || c.isOn("pv-only"):
		return errors.New("a replacement changes no object, so it needs no --apply or --pv-only: omit it")
	case c.isOn("all-namespaces"):
		return errors.New("cannot replace the claims of all namespaces at once: name the claims, or pass -n NAMESPACE")
	case c.wantsData() && !c.isOn("dry-run"):
		return errors.New("a replacement prints JSON or YAML only with --dry-run")
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if len(c.args) == 0 {
		return c.selectBoundClaims(ctx)
	}
	return nil
}

// selectBoundClaims names the volumes of a namespace by their IDs, because a claim's name can also have unbound volumes.
func (c *call) selectBoundClaims(ctx context.Context) error {
	claims, err := kubectl.List[kubectl.Claim](ctx, c.kube, c.flag("namespace"))
	if err != nil {
		return err
	}
	for _, claim := range claims {
		r := reference{name: volume.Owner{Namespace: claim.Namespace, Claim: claim.Name}}
		if err := r.lookUp(ctx, c.kube); err != nil {
			return err
		}
		if r.pv != nil && r.pv.Spec.CSI.Driver == c.installation.Driver {
			r.text = r.pv.Spec.CSI.VolumeHandle
			c.volumes, c.args = append(c.volumes, r), append(c.args, r.text)
		}
	}
	if len(c.args) == 0 {
		return fmt.Errorf("namespace %s has no bound claim of %s", c.flag("namespace"), c.installation.Driver)
	}
	c.added = append(c.added, "--skip-lacking")
	return nil
}

func (c *call) runReplacementStep(ctx context.Context, flags ...string) (r replacement, _ error) {
	var out bytes.Buffer
	if err := c.runTarn(ctx, podexec.Streams{Out: &out}, append(flags, "--json")...); err != nil {
		return r, err
	}
	if err := json.Unmarshal(out.Bytes(), &r); err != nil {
		return r, fmt.Errorf("cannot read the state of the replacement: %w", err)
	}
	return r, nil
}

// adviseOn only notes a failure, because the user can stop the workloads without advice.
func (c *call) adviseOn(ctx context.Context, plan replacement) workloads.Advice {
	var claims []kubectl.Claim
	for _, r := range c.volumes {
		isPending := slices.ContainsFunc(plan.Volumes, func(v replacedVolume) bool { return v.Volume == r.text && v.isPending() })
		if r.claim != nil && isPending {
			claims = append(claims, *r.claim)
		}
	}
	advice, err := workloads.Find(ctx, c.kube, claims)
	if err != nil {
		c.note("cannot name the workloads, so see \"Stop a workload\" in the manual: " + err.Error())
	}
	return advice
}

// exchange reads the workloads again, because a restore can take hours.
func (c *call) exchange(ctx context.Context, plan replacement, earlier workloads.Advice) error {
	advice, flags := c.adviseOn(ctx, plan).AlsoStarting(earlier), formatFlags(c.cmd.Root().PersistentFlags(), "kubeconfig context")
	c.printLines("The new data is ready. Stop the workloads in another terminal:", advice.Stop(flags))
	result, err := c.awaitExchange(ctx, plan)
	if err != nil {
		c.note(help.ReplacementWaits)
		c.printLines("Afterwards, this starts the workloads:", advice.Start(flags))
		return err
	}
	for _, v := range result.Volumes {
		if v.State == "replaced" {
			_, printErr := fmt.Fprintln(os.Stdout, terminal.EscapeLine(help.Replaced(labelOf(v), v.Outgoing, c.isOn("undo"))))
			err = errors.Join(err, printErr)
		}
	}
	c.printLines("Start the workloads, and check their data:", advice.Start(flags))
	return err
}

func labelOf(v replacedVolume) string {
	if v.Owner.Claim == "" {
		return v.Volume
	}
	return v.Owner.String()
}

func (c *call) awaitExchange(ctx context.Context, plan replacement) (replacement, error) {
	limited, cancel := context.WithTimeout(ctx, help.TimeToStopWorkloads)
	defer cancel()
	hasWaited := false
	for range (retry.Backoff{First: time.Second, Max: 5 * time.Second}).Attempts(limited) {
		result, err := c.runReplacementStep(ctx, plan.flagsFor("exchange")...)
		if err != nil || !result.isPending() {
			return result, err
		}
		if !hasWaited {
			hasWaited = true
			c.note("waiting until no node has the volumes")
		}
	}
	return replacement{}, fmt.Errorf("stopped waiting for the workloads: %w", limited.Err())
}

// printLines prints nothing without lines.
func (c *call) printLines(title string, lines []string) {
	if len(lines) > 0 {
		c.cmd.PrintErrln(title)
	}
	for _, line := range lines {
		c.cmd.PrintErrln("  " + terminal.EscapeLine(line))
	}
}
