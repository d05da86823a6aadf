package main

import (
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

func backupRestoreCommand() *cobra.Command {
	c := &cobra.Command{Use: "restore [VOLUME...]"}
	var req backup.RestoreRequest
	f := c.Flags()
	all := f.Bool("all", false, "restore every claim that has a backup")
	at := f.String("at", "", help.Flag("at"))
	parseClasses := bindClasses(c, help.Flag("storage-class"))
	pvOnly := bindPVOnly(c)
	f.StringVar(&req.As, "as", "", help.Flag("as/restore"))
	f.StringVar(&req.Pool, "to-pool", "", help.Flag("to-pool"))
	f.StringVar(&req.KMS, "to-kms", "", help.Flag("to-kms"))
	f.BoolVar(&req.Plaintext, "plaintext", false, help.Flag("plaintext/restore"))
	f.BoolVar(&req.DryRun, "dry-run", false, help.Flag("dry-run"))
	f.BoolVar(&req.Incomplete, "incomplete", false, help.Flag("incomplete"))
	f.BoolVar(&req.Salvages, "salvage", false, help.Flag("salvage"))
	f.StringArrayVar(&req.Paths, "path", nil, help.Flag("path"))
	f.StringVar(&req.To, "to", "", "a new directory of the storage host for --path")
	detach := f.Bool("detach", false, "let the restore continue if this command ends")
	cancel := f.Bool("cancel", false, help.Flag("cancel"))
	c.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	replacement := bindReplace(c)
	return bindBackup(c, func(s *backupSession) error {
		if err := replacement.checkFlags(s); err != nil {
			return err
		}
		switch {
		case *all == s.hasSelection():
			return errors.New("select either volumes or a --namespace, or pass --all")
		case req.Plaintext && req.KMS != "":
			return errors.New("cannot combine --plaintext with --to-kms: pass only one of them")
		case (req.To == "") != (len(req.Paths) == 0), req.To != "" && req.As+req.Pool+req.KMS != "":
			return errors.New("single files need both --path and --to, without --as, --to-pool or --to-kms")
		case *pvOnly && (req.To != "" || replacement.isOn()):
			return errors.New("cannot combine --pv-only with --to, --replace or --undo, which print no manifests: omit it")
		}
		classes, err := parseClasses()
		if err != nil {
			return err
		}
		if _, req.At, err = catalog.ParseTime(*at, time.Now()); err != nil {
			return err
		}
		// A date depends on the user's time zone, so the key of a detached restore needs its offset. An age stays as typed.
		if _, later, err := catalog.ParseTime(*at, time.Now().Add(time.Hour)); err == nil && later.Equal(req.At) && !later.IsZero() {
			*at = req.At.UTC().Format(time.RFC3339)
		}
		req.Scope, req.TypedAt = s.scope, *at
		if replacement.isOn() {
			return replacement.run(s, req, *cancel)
		}
		if *cancel {
			return cancelRestore(s)
		}
		var key string
		if *detach {
			key = restoreKey(c)
		}
		_, restore := api.CallsFor(req)
		return runBackups(s, restore, api.RestoreRequest{RestoreRequest: req, Key: key}, func(w io.Writer, r backup.Result) error {
			if req.DryRun || req.To != "" {
				return printBackups(w, r)
			}
			var volumes []record.Recoverable
			for _, b := range r.Backups {
				volumes = append(volumes, *b.Restored)
			}
			return errors.Join(printBackups(c.ErrOrStderr(), r), printBoundVolumes(c, w, s.hosts.Config.DriverName, classes, *pvOnly, volumes...))
		})
	})
}

// restoreKey identifies a detached restore by what the user has typed. The request would not do, because an age such
// as 2d gives another time in each run.
func restoreKey(c *cobra.Command) string {
	names, ignored := slices.Sorted(slices.Values(c.Flags().Args())), []string{"detach", "cancel", "dry-run", "storage-class", "pv-only", "output", "json", "yes"}
	if len(names) == 1 && strings.HasPrefix(names[0], c.Flag("namespace").Value.String()+"/") {
		ignored = append(ignored, "namespace") // it repeats a part of the name
	}
	return commandLine(c, names, ignored...)
}

func cancelRestore(s *backupSession) error {
	if err := (dispatch.Backups{Fleet: s.hosts.Fleet}).CancelRestore(s.command.Context(), restoreKey(s.command)); err != nil {
		return err
	}
	s.command.PrintErrln("canceled the restore; volumes that were already complete remain")
	return nil
}
