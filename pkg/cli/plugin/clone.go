package plugin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/apply"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (c *call) clone(ctx context.Context) error {
	var source volume.Owner
	if r := c.volumes[0]; r.pv != nil {
		source = volume.Owner{Namespace: r.pv.Spec.ClaimRef.Namespace, Claim: r.pv.Spec.ClaimRef.Name}
	} else if !r.mayBeID {
		source = r.name
	}
	claim := apply.Rename(source, cmp.Or(c.flag("as"), source.Claim+"-restored"))
	if source.Claim != "" {
		c.added = append(c.added, "--as="+claim.String()) // Tarn would start from the recorded claim, which can be outdated
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if !c.isOn("apply") {
		return c.runAndPrint(ctx)
	}
	plan := c.newPlan()
	if err := plan.Add(ctx, apply.Wish{Source: source, Claim: claim, Origin: fmt.Sprintf("%s@%s full=%t", c.args[0], c.args[1], c.isOn("full"))}); err != nil {
		return err
	}
	return c.runAndApply(ctx, plan)
}

func (c *call) newPlan() *apply.Plan {
	return &apply.Plan{Client: c.kube, Driver: c.installation.Driver, OnlyVolumes: c.isOn("pv-only"), Note: c.note}
}

// runAndPrint leaves --pv-only to Tarn. With --apply, the plugin needs the claims' manifests for its checks.
func (c *call) runAndPrint(ctx context.Context) error {
	if c.isOn("pv-only") {
		c.added = append(c.added, "--pv-only")
	}
	return c.pass(ctx)
}

// runAndApply also creates the claims of a restore in which only some volumes have succeeded.
func (c *call) runAndApply(ctx context.Context, plan *apply.Plan) error {
	if class := plan.CommonClass(); class != "" && c.flag("storage-class") == "" {
		c.added = append(c.added, "--storage-class="+class)
	}
	var manifests bytes.Buffer
	result := c.runTarn(ctx, podexec.Streams{Out: &manifests})
	if !hasFinished(result) || result != nil && manifests.Len() == 0 {
		return result
	}
	if err := c.target.CheckSameCluster(ctx); err != nil {
		return errors.Join(err, result)
	}
	if err := plan.Create(ctx, manifests.Bytes(), os.Stdout); err != nil {
		return errors.Join(err, result)
	}
	return result
}
