package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func backupCommand() *cobra.Command {
	c := &cobra.Command{Use: "backup"}
	c.AddCommand(backupPasswordCommand(), backupInitCommand(), backupRunCommand(), backupListCommand(), backupRestoreCommand(), backupDiscardCommand(),
		backupVerifyCommand(), backupForgetCommand(), backupGrowCommand())
	return c
}

// backupSession holds what the commands below `tarn backup` share.
type backupSession struct {
	command *cobra.Command
	out     *printer
	scope   backup.Scope
	hosts   *client.Hosts
}

// bindBackup adds the common flags, and makes the command call run.
func bindBackup(c *cobra.Command, run func(*backupSession) error, formats ...string) *cobra.Command {
	s, flags := &backupSession{command: c, out: bindOutput(c, formats...)}, config.Bind(c.Flags())
	c.Flags().StringVar(&s.scope.Target, "target", "", help.Flag("target"))
	bindHost(c)
	if c.Args == nil {
		c.Args = cobra.ArbitraryArgs
		c.Flags().StringVarP(&s.scope.Namespace, "namespace", "n", "", "select the claims of this namespace")
		if c.Name() != "run" {
			c.Flags().StringVar(&s.scope.Installation, "installation", "", help.Flag("installation"))
		}
	}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		// An unset shell variable must not widen the selection.
		c.Flags().Visit(func(f *pflag.Flag) {
			if slices.Contains([]string{"namespace", "installation", "target", "at", "before", "as", "to", "to-pool", "to-kms"}, f.Name) && strings.TrimSpace(f.Value.String()) == "" {
				err = fmt.Errorf("--%s is empty: give it a value, or omit it", f.Name)
			}
		})
		if err != nil {
			return err
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		s.scope.Names, s.scope.Installation = args, input.Word(s.scope.Installation)
		if s.scope.AskingCluster, err = ownCluster(c.Context(), cfg); err != nil {
			return err
		}
		return withHosts(c, cfg, func(hosts *client.Hosts) error {
			s.hosts = hosts
			return run(s)
		})
	}
	return c
}

// ownCluster returns "" if no daemon can name its cluster. A user who is not root can still read a repository.
func ownCluster(ctx context.Context, c config.Config) (string, error) {
	id, err := api.GetCluster.Call(ctx, filepath.Join(c.HostRoot, api.SummarySocket(c)), admin.None{}, nil)
	if errors.Is(err, admin.ErrNotRunning) || errors.Is(err, fs.ErrPermission) {
		return "", nil
	}
	return id, err
}

func (s *backupSession) hasSelection() bool { return len(s.scope.Names) > 0 || s.scope.Namespace != "" }

func callBackups[Request any](s *backupSession, call api.BackupCall[Request], request Request) (backup.Result, error) {
	line := progressLine{os.Stderr}
	defer line.replace("")
	return client.Call(s.command.Context(), s.hosts, call, request, line.show)
}

// runBackups makes a call, prints its result, and returns an error for its failures.
func runBackups[Request any](s *backupSession, call api.BackupCall[Request], request Request, text func(io.Writer, backup.Result) error) error {
	r, err := callBackups(s, call, request)
	if err != nil {
		return err
	}
	return s.print(r, text)
}

// backupOutput is the JSON of each command. It has only the stable fields of a restored volume.
type backupOutput struct {
	Backups  []backupRow `json:"backups"`
	Failures []string    `json:"failures,omitempty"`
	Warnings []string    `json:"warnings,omitempty"`
}

type backupRow struct {
	backup.Row
	Restored *restoredVolume `json:"restored,omitempty"`
}

type restoredVolume struct {
	ID            string            `json:"id"`
	UUID          string            `json:"uuid"`
	Owner         volume.Owner      `json:"owner"`
	CapacityBytes int64             `json:"capacityBytes"`
	Context       map[string]string `json:"context"`
}

func backupOutputOf(r backup.Result) backupOutput {
	rows := make([]backupRow, len(r.Backups))
	for i, b := range r.Backups {
		rows[i].Row = b
		if v := b.Restored; v != nil {
			rows[i].Restored = &restoredVolume{v.ID, v.UUID, v.Owner, v.CapacityBytes, v.Context}
		}
	}
	return backupOutput{rows, r.Failures, r.Warnings}
}

func (s *backupSession) print(r backup.Result, text func(io.Writer, backup.Result) error) error {
	err := printAs(s.out, backupOutputOf(r), func(w io.Writer, _ backupOutput) error { return text(w, r) })
	printWarnings(s.command, r.Warnings...)
	for _, failure := range r.Failures {
		err = errors.Join(err, errors.New(failure))
	}
	return err
}

func printBackups(w io.Writer, r backup.Result) error { return printBackupTable(w, r, false) }

func (s *backupSession) printTable(w io.Writer, r backup.Result) error {
	return printBackupTable(w, r, s.out.format == formatWide)
}

func printBackupTable(w io.Writer, r backup.Result, isWide bool) error {
	if len(r.Backups) == 0 && len(r.Failures) > 0 {
		return nil
	}
	rows := [][]string{{"OWNER", "TIME", "SIZE", "TARGET", "STATE", "VOLUME", "UUID", "HOST", "INSTALLATION", "FORM", "READ", "UPLOADED", "VERIFIED"}}
	for _, b := range r.Backups {
		state := "complete"
		switch {
		case b.Damaged:
			state = "damaged"
		case !b.IsComplete():
			state = "incomplete"
		case b.Suspect:
			state = "suspect"
		case b.Unchanged:
			state = "unchanged"
		}
		read, uploaded := "-", "-"
		if t := b.Transfer; t != nil {
			read, uploaded = volume.Size(t.ReadBytes).Rounded(), volume.Size(t.UploadedBytes).Rounded()
		}
		readBack := "-"
		if !b.ReadBack.IsZero() {
			readBack = printTime(b.ReadBack)
		}
		rows = append(rows, []string{
			orDash(b.Owner.String()), printTime(b.Time), volume.Size(b.SizeBytes).Rounded(), b.Target, state, b.Volume, b.UUID,
			orDash(b.Host), orDash(cmp.Or(b.Origin, b.Installation, b.Cluster)), formOfBackup(b.Backup), read, uploaded, readBack,
		})
	}
	if !isWide {
		rows = withoutColumns(rows, "FORM", "READ", "UPLOADED", "VERIFIED")
	}
	return printRows(w, rows)
}

func formOfBackup(b catalog.Backup) string {
	switch {
	case b.HasSegments():
		return "segments"
	case b.Kind() == volume.Disk:
		return "image"
	}
	return "files"
}

func backupRunCommand() *cobra.Command {
	return bindBackup(&cobra.Command{Use: "run [VOLUME...]"}, func(s *backupSession) error { return runBackups(s, api.RunBackups, s.scope, s.printTable) }, formatWide)
}

func backupListCommand() *cobra.Command {
	return bindBackup(&cobra.Command{Use: "list [VOLUME...]"}, func(s *backupSession) error { return runBackups(s, api.ListBackups, s.scope, s.printTable) }, formatWide)
}

func backupVerifyCommand() *cobra.Command {
	c := &cobra.Command{Use: "verify [VOLUME...]"}
	subset := c.Flags().String("subset", "", help.Flag("subset"))
	return bindBackup(c, func(s *backupSession) error {
		return runBackups(s, api.VerifyBackups, backup.VerifyRequest{Scope: s.scope, Subset: *subset}, printBackups)
	})
}

func backupForgetCommand() *cobra.Command {
	c := &cobra.Command{Use: "forget [VOLUME...]"}
	var req backup.ForgetRequest
	c.Flags().BoolVar(&req.Expired, "expired", false, help.Flag("expired"))
	c.Flags().BoolVar(&req.Damaged, "damaged", false, help.Flag("damaged"))
	before := c.Flags().String("before", "", help.Flag("before"))
	yes := c.Flags().Bool("yes", false, help.Flag("yes"))
	dryRun := c.Flags().Bool("dry-run", false, help.Flag("dry-run"))
	return bindBackup(c, func(s *backupSession) (err error) {
		if req.Scope = s.scope; !s.hasSelection() && !req.Expired && !req.Damaged {
			return errors.New("nothing is selected: name a volume, or pass --namespace, --expired or --damaged")
		}
		if req.Before, _, err = catalog.ParseTime(*before, time.Now()); err != nil {
			return err
		}
		plan, err := callBackups(s, api.ForgetBackups, req)
		if err != nil {
			return err
		}
		if *dryRun {
			return s.print(plan, printBackups)
		}
		if !*yes {
			printWarnings(c, slices.Concat(plan.Warnings, plan.Failures)...)
			if len(plan.Backups) > 0 {
				printWarnings(c, "this destroys the following backups for good: they can be the only copy of a deleted claim, or of an earlier state")
			}
			if err := errors.Join(printBackups(c.ErrOrStderr(), plan), confirm(c.Context(), len(plan.Backups))); err != nil {
				return err
			}
		}
		for _, b := range plan.Backups {
			req.Confirmed = append(req.Confirmed, b.ID)
		}
		req.Apply = true
		return runBackups(s, api.ForgetBackups, req, func(w io.Writer, r backup.Result) error {
			_, err := fmt.Fprintln(w, "removed backups:", len(r.Backups))
			return err
		})
	})
}
