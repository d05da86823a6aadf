package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The values of --step. The plugin runs each step by itself, because a command in a pod can outlive its user's Ctrl-C.
const (
	stepRestore  = "restore"
	stepExchange = "exchange"
)

// replaceDialog runs `tarn backup restore` with --replace or --undo.
type replaceDialog struct {
	replaces, undoes, yes, skipsLacking bool
	from, step, confirmed               string
	skipped                             []string
}

// replaceOutput is the JSON of the command.
type replaceOutput struct {
	// Digest is the value for --confirmed.
	Digest  string         `json:"digest"`
	Volumes []replace.Item `json:"volumes"`
}

func bindReplace(c *cobra.Command) *replaceDialog {
	d, f := &replaceDialog{}, c.Flags()
	f.BoolVar(&d.replaces, "replace", false, help.Flag("replace"))
	f.BoolVar(&d.undoes, "undo", false, help.Flag("undo/restore"))
	f.StringVar(&d.from, "from", "", help.Flag("from/restore"))
	f.BoolVar(&d.yes, "yes", false, help.Flag("yes"))
	f.StringVar(&d.step, "step", "", "run only this step of a replacement")
	f.StringVar(&d.confirmed, "confirmed", "", "the digest of the plan that the user has accepted")
	f.BoolVar(&d.skipsLacking, "skip-lacking", false, "skip the named volumes that have no such data, as for a namespace")
	f.StringSliceVar(&d.skipped, "skipped", nil, "the volumes that the accepted plan skips")
	for _, name := range []string{"step", "confirmed", "skip-lacking", "skipped"} {
		f.Lookup(name).Hidden = true
	}
	return d
}

func (d *replaceDialog) isOn() bool { return d.replaces || d.undoes }

func (d *replaceDialog) checkFlags(s *backupSession) error {
	f := s.command.Flags()
	refused := []string{"all", "as", "to-pool", "path", "to", "storage-class", "salvage"}
	if d.undoes {
		refused = append(refused, "at", "target", "installation", "incomplete", "plaintext", "to-kms", "cancel")
	}
	switch i := slices.IndexFunc(refused, f.Changed); {
	case !d.isOn() && slices.ContainsFunc([]string{"from", "step", "confirmed"}, f.Changed):
		return errors.New("--from needs --replace or --undo: for any other restore, name the UUID in place of the claim")
	case !d.isOn():
		return nil
	case i >= 0 && d.undoes:
		return fmt.Errorf("cannot combine --%s with --undo: omit it", refused[i])
	case i >= 0:
		return fmt.Errorf("cannot combine --%s with --replace: omit it", refused[i])
	case !s.hasSelection():
		return errors.New("nothing is selected: name the claims, or pass --namespace")
	case f.Changed("from") && !volume.ValidUUID(input.Word(d.from)):
		return fmt.Errorf("--from is %q; it must be a UUID from `tarn backup list` or `tarn trash list`", volume.Printable(d.from))
	case !slices.Contains([]string{"", stepRestore, stepExchange}, d.step):
		return fmt.Errorf("--step is %q; it must be %s or %s", volume.Printable(d.step), stepRestore, stepExchange)
	}
	return nil
}

func (d *replaceDialog) run(s *backupSession, req backup.RestoreRequest, cancels bool) error {
	ctx, line := s.command.Context(), progressLine{os.Stderr}
	r, err := s.hosts.Fleet.SelectReplacement(ctx, replace.Request{
		Scope: req.Scope, Undo: d.undoes, From: input.Word(d.from), At: req.At, TypedAt: req.TypedAt, KMS: req.KMS, Incomplete: req.Incomplete, Plaintext: req.Plaintext,
		SkipsLacking: len(req.Names) == 0 || d.skipsLacking, Skipped: d.skipped,
	})
	if err != nil {
		return err
	}
	if cancels {
		return d.cancel(s.command, r)
	}
	items, err := r.Plan(ctx, line.show)
	line.replace("")
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(items, func(it replace.Item) bool { return it.State != replace.Skipped }) {
		return errors.Join(explainReplacement(s.command.ErrOrStderr(), items), errors.New("none of the selected claims has such data"))
	}
	if d.step != "" {
		return d.runStep(s, r, items)
	}
	if err := explainReplacement(s.command.ErrOrStderr(), items); err != nil {
		return err
	}
	if req.DryRun || !slices.ContainsFunc(items, replace.Item.IsPending) {
		return printAs(s.out, replaceOutput{replace.Digest(items), items}, func(io.Writer, replaceOutput) error { return nil })
	}
	if !d.yes {
		if err := confirmChange(ctx, help.ReplacementQuestion, "replacement"); err != nil {
			return err
		}
	}
	err = r.Restore(ctx, items, line.show)
	line.replace("")
	if err == nil {
		items, err = awaitExchange(s.command, r, items)
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, help.ReplacementWaits)
	}
	return d.printReplaced(s, items)
}

func (d *replaceDialog) runStep(s *backupSession, r *dispatch.Replacement, items []replace.Item) (err error) {
	ctx, line := s.command.Context(), progressLine{os.Stderr}
	switch {
	case replace.Digest(items) != d.confirmed:
		return replace.ErrChanged
	case d.step == stepRestore:
		defer line.replace("")
		return r.Restore(ctx, items, line.show)
	}
	if items, err = r.Exchange(ctx, items, nil); err != nil {
		return err
	}
	return d.printReplaced(s, items)
}

func awaitExchange(c *cobra.Command, r *dispatch.Replacement, confirmed []replace.Item) ([]replace.Item, error) {
	limited, cancel := context.WithTimeout(c.Context(), help.TimeToStopWorkloads)
	defer cancel()
	shown := map[string]bool{}
	for range (retry.Backoff{First: time.Second, Max: 5 * time.Second}).Attempts(limited) {
		items, err := r.Exchange(c.Context(), confirmed, nil)
		if err != nil || !slices.ContainsFunc(items, replace.Item.IsPending) {
			return items, err
		}
		for _, it := range items {
			if it.IsBlocked() && !shown[it.Volume] {
				shown[it.Volume] = true
				c.PrintErrln(terminal.EscapeLine(fmt.Sprintf("waiting until %s is unpublished from %s: stop its workload", it.Label(), strings.Join(it.Nodes, ", "))))
			}
		}
	}
	return nil, fmt.Errorf("stopped waiting for the workloads: %w", limited.Err())
}

func (d *replaceDialog) cancel(c *cobra.Command, r *dispatch.Replacement) error {
	result, err := r.Cancel(c.Context(), d.yes)
	printWarnings(c, result.Warnings...)
	if err == nil && !result.WasRunning && len(result.Removed) == 0 {
		return errors.New("no replacement of these claims is running or waiting: see `tarn status`")
	}
	if err == nil {
		c.PrintErrln("canceled the replacement; removed copies:", len(result.Removed))
	}
	return err
}

func explainReplacement(w io.Writer, items []replace.Item) (failures error) {
	for _, it := range items {
		for _, line := range append([]string{describeReplacement(it)}, prefixed("  warning: ", it.Warnings)...) {
			_, err := fmt.Fprintln(w, terminal.EscapeLine(line))
			failures = errors.Join(failures, err)
		}
	}
	if slices.ContainsFunc(items, replace.Item.IsPending) {
		failures = errors.Join(failures, printParagraph(w, "The present data goes to the trash, where it stays for at least 7 days unless the pool fills up."))
	}
	return failures
}

func prefixed(prefix string, texts []string) (list []string) {
	for _, text := range texts {
		list = append(list, prefix+text)
	}
	return list
}

func describeReplacement(it replace.Item) string {
	switch {
	case it.State == replace.Skipped:
		return it.Label() + " stays as it is."
	case it.State == replace.Replaced:
		return fmt.Sprintf("%s already has that data, and no pod has used it since. --undo --from %s returns to the data before it.", it.Label(), it.Outgoing)
	case it.Backup == "":
		return fmt.Sprintf("%s gets back the data that it had until %s.", it.Label(), printTime(it.Time))
	case it.State == replace.Ready:
		return fmt.Sprintf("%s gets its backup of %s, which an earlier command has restored.", it.Label(), printTime(it.Time))
	}
	return fmt.Sprintf("%s gets its backup of %s.", it.Label(), printTime(it.Time))
}

func (d *replaceDialog) printReplaced(s *backupSession, items []replace.Item) error {
	replaced := slices.DeleteFunc(slices.Clone(items), func(it replace.Item) bool { return it.State != replace.Replaced })
	for _, it := range replaced {
		printWarnings(s.command, it.Warnings...)
	}
	return printAs(s.out, replaceOutput{replace.Digest(items), items}, func(w io.Writer, _ replaceOutput) (failures error) {
		for _, it := range replaced {
			_, err := fmt.Fprintln(w, terminal.EscapeLine(help.Replaced(it.Label(), it.Outgoing, d.undoes)))
			failures = errors.Join(failures, err)
		}
		return failures
	})
}
