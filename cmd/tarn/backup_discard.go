package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// discardOutput is the JSON of `tarn backup discard`.
type discardOutput struct {
	// State is planned, published, missing, trashed or destroyed. Copy is nil for a missing volume.
	State string                `json:"state"`
	Copy  *dispatch.DiscardPlan `json:"copy,omitempty"`
	// Digest is the value for --confirmed.
	Digest string `json:"digest,omitempty"`
}

// discardDialog runs `tarn backup discard`.
type discardDialog struct {
	command     *cobra.Command
	out         *printer
	backups     dispatch.Backups
	scope       backup.Scope
	yes, dryRun bool
	confirmed   string
}

func backupDiscardCommand() *cobra.Command {
	c := &cobra.Command{Use: "discard VOLUME", Args: cobra.ExactArgs(1)}
	d, flags := &discardDialog{command: c, out: bindOutput(c)}, config.Bind(c.Flags())
	c.Flags().BoolVar(&d.dryRun, "dry-run", false, help.Flag("dry-run"))
	c.Flags().BoolVar(&d.yes, "yes", false, help.Flag("yes"))
	c.Flags().StringVar(&d.confirmed, "confirmed", "", "the digest of the plan that the user has accepted in the plugin")
	c.Flags().Lookup("confirmed").Hidden = true
	c.MarkFlagsMutuallyExclusive("confirmed", "dry-run")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		if d.scope.AskingCluster, err = ownCluster(c.Context(), cfg); err != nil {
			return err
		}
		if d.backups.Fleet, err = openFleet(c, cfg); err != nil {
			return err
		}
		if d.confirmed != "" {
			return d.discard(c.Context(), args[0], d.confirmed)
		}
		return d.run(c.Context(), args[0])
	}
	return c
}

func (d *discardDialog) run(ctx context.Context, name string) error {
	plan, err := d.backups.PlanDiscard(ctx, d.scope, name)
	switch {
	case errors.Is(err, dispatch.ErrNoCopy):
		return d.print(discardOutput{State: "missing"}, "nothing to discard: there is no volume "+name)
	case err != nil:
		return err
	case len(plan.Nodes) > 0:
		return errors.Join(d.print(discardOutput{State: "published", Copy: &plan}), plan.CheckUnpublished())
	}
	for _, line := range explainDiscard(plan) {
		d.command.PrintErrln(terminal.EscapeLine(line))
	}
	if d.dryRun {
		return d.print(discardOutput{"planned", &plan, plan.Digest()})
	}
	if !d.yes {
		if err := confirmChange(ctx, "Discard the volume? Type yes: ", "removal"); err != nil {
			return err
		}
	}
	if err := d.discard(ctx, plan.Volume, plan.Digest()); err != nil {
		return err
	}
	d.command.PrintErrln(terminal.EscapeLine(fmt.Sprintf("tarn: only the volume was removed: delete any claim %s and PersistentVolume %s with kubectl", plan.Owner, plan.Owner.Volume)))
	return nil
}

func explainDiscard(p dispatch.DiscardPlan) []string {
	const trash = "It goes to the trash for at least 7 days unless the pool fills up, and keeps its backups."
	lines := []string{fmt.Sprintf("%s is a copy of %s from %s.", cmp.Or(p.Owner.String(), p.Volume), p.OriginalName, printTime(p.Time))}
	switch {
	case p.WrittenBytes > 0:
		lines = append(lines, fmt.Sprintf("Written since: %s. Mounting a disk or reading a file can write too.", volume.Size(p.WrittenBytes).Rounded()), trash)
	case p.IsKept():
		lines = append(lines, "It may have data that exists nowhere else, because "+p.Doubt+".", trash)
	default:
		lines = append(lines, "Written since: nothing.", "It is destroyed together with its own backups. The original and its backups remain.")
	}
	if p.HasDependents {
		lines = append(lines, "Its VolumeSnapshots and clones stay valid, and keep their space.")
	}
	return lines
}

func (d *discardDialog) discard(ctx context.Context, id, digest string) error {
	plan, result, err := d.backups.Discard(ctx, d.scope, id, digest)
	if err != nil {
		return fmt.Errorf("cannot discard %s: %w", volume.Printable(id), err)
	}
	printWarnings(d.command, result.Warnings...)
	if plan.IsKept() {
		return d.print(discardOutput{"trashed", &plan, digest}, "moved volume "+plan.Volume+" to the trash")
	}
	return d.print(discardOutput{"destroyed", &plan, digest}, "destroyed volume "+plan.Volume)
}

// print writes either the JSON or the lines.
func (d *discardDialog) print(o discardOutput, lines ...string) error {
	return printAs(d.out, o, func(w io.Writer, _ discardOutput) (failures error) {
		for _, line := range lines {
			_, err := fmt.Fprintln(w, terminal.EscapeLine(line))
			failures = errors.Join(failures, err)
		}
		return failures
	})
}
