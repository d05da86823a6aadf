package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func rollbackCommand() *cobra.Command {
	c := &cobra.Command{Use: "rollback VOLUME SNAPSHOT", Args: cobra.ExactArgs(2)}
	d := rollbackDialog{out: bindOutput(c), ask: askOnTerminal}
	c.Flags().BoolVar(&d.yes, "yes", false, help.Flag("yes"))
	c.Flags().BoolVar(&d.dryRun, "dry-run", false, help.Flag("dry-run"))
	c.Flags().BoolVar(&d.destroyNewer, "destroy-newer", false, help.Flag("destroy-newer"))
	load := bindConfigAndClasses(c, help.Flag("storage-class/blocked"))
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, classes, err := load()
		if err != nil {
			return err
		}
		d.driver, d.classes = cfg.DriverName, classes
		target := rollback.Target{VolumeID: strings.TrimSpace(args[0]), Snapshot: strings.TrimSpace(args[1])}
		return withHosts(c, cfg, func(hosts *client.Hosts) error {
			proposal, err := client.Call(c.Context(), hosts, api.PlanRollback, target, nil)
			if err != nil {
				return err
			}
			return d.run(c.Context(), proposal, func(ctx context.Context, r rollback.Request) (rollback.Plan, error) {
				return client.Call(ctx, hosts, api.ApplyRollback, r, nil)
			})
		})
	}
	return c
}

// rollbackDialog shows a plan, asks for confirmation and applies it. It explains on stderr, so that
// stdout holds only the result, the claim or the JSON.
type rollbackDialog struct {
	out                       *printer
	yes, dryRun, destroyNewer bool
	driver                    string
	classes                   kube.Classes
	ask                       func(context.Context) error
}

// rollbackOutcome is the JSON output of `tarn rollback`.
type rollbackOutcome struct {
	rollback.Plan
	RolledBack bool `json:"rolledBack"`
	// RestoreClaim is the YAML of the objects that restore the snapshot into a new volume.
	RestoreClaim string `json:"restoreClaim,omitempty"`
}

// applyRollback applies a confirmed request; see rollback.Reverter.Apply.
type applyRollback func(context.Context, rollback.Request) (rollback.Plan, error)

func (d rollbackDialog) run(ctx context.Context, p rollback.Proposal, apply applyRollback) error {
	outcome, err := d.decide(ctx, p, apply)
	return errors.Join(err, printAs(d.out, outcome, func(w io.Writer, o rollbackOutcome) error {
		if o.RolledBack {
			return printParagraph(w, fmt.Sprintf("rolled back %s to %s", nameOfVolume(o.Owner, o.Volume), o.Snapshot.Label()))
		}
		_, err := io.WriteString(w, o.RestoreClaim)
		return err
	}))
}

func (d rollbackDialog) decide(ctx context.Context, p rollback.Proposal, apply applyRollback) (outcome rollbackOutcome, err error) {
	outcome.Plan = p.Plan
	stderr := d.out.command.ErrOrStderr()
	if err := explainRollback(stderr, p.Plan, time.Now()); err != nil {
		return outcome, err
	}
	if refusal := p.Plan.Check(d.destroyNewer); refusal != nil {
		if p.Plan.IsObstructed() {
			outcome.RestoreClaim, err = d.restoreClaim(p)
		}
		if err := errors.Join(err, printParagraph(stderr, "tarn: "+refusal.Error())); err != nil {
			return outcome, err
		}
		return outcome, exitCode(1)
	}
	if d.dryRun {
		return outcome, printParagraph(stderr, "The rollback is possible. Nothing was changed.")
	}
	request := p.Plan.Request(d.destroyNewer)
	if d.yes {
		request.WrittenBytes = nil // nobody has read the amount
	} else if err := d.ask(ctx); err != nil {
		return outcome, err
	}
	applied, err := apply(ctx, request)
	if err != nil {
		return outcome, err
	}
	printWarnings(d.out.command, applied.Warnings[min(len(p.Plan.Warnings), len(applied.Warnings)):]...)
	return rollbackOutcome{Plan: applied, RolledBack: true}, nil
}

// restoreClaim returns the objects that restore the snapshot into a new volume, or "" if no claim can.
func (d rollbackDialog) restoreClaim(p rollback.Proposal) (string, error) {
	c := d.out.command
	if s := p.Plan.Snapshot; p.Source == nil || s.Kind != report.KindTarn {
		return "", printParagraph(c.ErrOrStderr(), "To get a new volume instead, run `tarn clone "+s.Volume+" "+s.Name+"`.")
	}
	var claim strings.Builder
	warnings, err := kube.WriteRestoreClaim(&claim, d.driver, *p.Source, p.Plan.Snapshot, d.classes)
	c.PrintErrln("The printed claim restores the snapshot into a new volume, and loses nothing.")
	printWarnings(c, warnings...)
	return claim.String(), err
}

// explainRollback writes what a rollback would destroy, or else the snapshots that prevent it.
func explainRollback(w io.Writer, p rollback.Plan, now time.Time) error {
	paragraphs := []string{fmt.Sprintf("A rollback of %s to %s discards every change since %s (%s ago). New data since then: %s.",
		nameOfVolume(p.Owner, p.Volume), p.Snapshot.Label(), printTime(p.Snapshot.Created), formatSnapshotAge(now.Sub(p.Snapshot.Created)),
		volume.Size(p.WrittenBytes).Rounded())}
	for _, warning := range p.Warnings {
		paragraphs = append(paragraphs, "Warning: "+warning+".")
	}
	if p.IsObstructed() {
		paragraphs = append(paragraphs, "These newer snapshots prevent it:")
	} else if len(p.Newer) > 0 {
		paragraphs = append(paragraphs, "It also destroys these newer snapshots and bookmarks. A backup that builds on them must resume from an older one, or start again:")
	}
	for _, n := range p.Newer {
		if n.Obstacle != "" || !p.IsObstructed() {
			paragraphs = append(paragraphs, fmt.Sprintf("- %s (%s, %s old) %s", n.Label(), n.Kind, formatSnapshotAge(now.Sub(n.Created)), n.Obstacle))
		}
	}
	for _, text := range paragraphs {
		if err := printParagraph(w, text); err != nil {
			return err
		}
	}
	return nil
}

// askOnTerminal fails unless the user confirms the rollback.
func askOnTerminal(ctx context.Context) error {
	return confirmChange(ctx, "This cannot be undone. Roll back? Type yes: ", "rollback")
}
