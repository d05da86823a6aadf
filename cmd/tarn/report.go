package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
)

// reportTimeout leaves the checks time to report their own timeout.
const reportTimeout = checkTimeout + 15*time.Second

// standardOutput is the FILE that stands for standard output.
const standardOutput = "-"

// reportSummary is the output of `tarn report`.
type reportSummary struct {
	Archive string           `json:"archive"`
	Files   []bugreport.File `json:"files"`
}

func reportCommand() *cobra.Command {
	c := &cobra.Command{Use: "report [FILE]", Args: cobra.MaximumNArgs(1)}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := readConfig(c, flags)
		if err != nil {
			return err
		}
		now := time.Now()
		name := "tarn-report-" + now.UTC().Format("20060102-150405")
		path := name + ".tar.gz"
		switch {
		case len(args) == 0 && (cfg.HostRoot != "" || cfg.Mode == config.Router):
			return errors.New("FILE is required in a container: run `kubectl exec POD -- /tarn report - > report.tar.gz`")
		case len(args) > 0:
			path = args[0]
		}
		if path == standardOutput {
			if isTerminal(os.Stdout) {
				return errors.New("standard output is a terminal: redirect it to a file, and run kubectl exec without -t")
			}
			c.SetOut(c.ErrOrStderr())
		}
		files, err := collectReport(c.Context(), cfg)
		if err != nil {
			return err
		}
		if cfg.Mode == config.Router {
			files = append(files, reportsOfHosts(c.Context(), cfg)...)
		}
		if err := saveReport(path, func(w io.Writer) error { return bugreport.Write(w, name, files, now) }); err != nil {
			return err
		}
		return printAs(out, reportSummary{path, files}, printReportSummary)
	}
	return c
}

// collectReport enters the host's root directory and reads all parts of a report.
func collectReport(ctx context.Context, cfg config.Config) ([]bugreport.File, error) {
	settings, err := yaml.Marshal(cfg)
	parts := []bugreport.Part{bugreport.Text("tarn.txt", "tarn "+versionText()+"\n", nil), bugreport.Text("config.yaml", string(settings), err)}
	state, err := client.QueryDaemon(ctx, cfg)
	parts = append(parts, state.Parts(err)...)
	runChecks, err := prepareChecks(ctx, cfg)
	if err != nil {
		return nil, err
	}
	parts = append(parts, bugreport.JSON("checks.json", func(ctx context.Context) ([]check.Finding, error) { return runChecks(ctx), nil }))
	if cfg.Mode != config.Node {
		entered := cfg
		entered.HostRoot = ""
		parts = append(parts, bugreport.JSON("volumes.json", func(ctx context.Context) ([]report.Entry, error) {
			inventory, err := client.OpenInventory(ctx, entered, quiet.Logger(), io.Discard)
			if err != nil {
				return nil, err
			}
			return inventory(ctx)
		}))
	}
	limited, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return bugreport.Collect(limited, append(parts, bugreport.Host(cfg, run.New(quiet.Logger()))...)), ctx.Err()
}

func reportsOfHosts(ctx context.Context, cfg config.Config) []bugreport.File {
	fleet, err := client.OpenFleet(ctx, cfg, "tarn report")
	if err != nil {
		return []bugreport.File{{Name: "hosts.txt", Error: err.Error()}}
	}
	return fleet.Report(ctx)
}

// saveReport calls write with a new file or with standard output. It removes an incomplete file.
func saveReport(path string, write func(io.Writer) error) error {
	if path == standardOutput {
		return write(os.Stdout)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: name a new file", path)
	}
	if err != nil {
		return fmt.Errorf("cannot write the report: %w", err)
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("cannot write the report: %w", err), os.Remove(path))
	}
	return nil
}

func printReportSummary(w io.Writer, s reportSummary) error {
	text := ""
	for _, f := range s.Files {
		if f.Error != "" {
			text += fmt.Sprintf("%s is incomplete: %s\n", f.Name, terminal.EscapeLine(f.Error))
		}
	}
	where := s.Archive
	if where == standardOutput {
		where = "standard output"
	}
	_, err := fmt.Fprintf(w, "%sWrote the report to %s.\nIt holds names and addresses, but no key or password.\n", text, where)
	return err
}
