package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/backup"
	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/dispatch"
	"github.com/tarn-csi/tarn/pkg/dispatch/hostapi"
)

func backupRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore [VOLUME...]",
		Short: "Make new volumes from backups and print their manifests",
		Long: `Make a new volume from the backup of each selected claim, and print its
PersistentVolume and claim. A restore never overwrites a volume. Repeat the command
after an interruption. "tarn volumes --pv-yaml" prints the volumes again.

A restore ends with its command. With --detach, it continues in the daemon instead: the
same command shows its progress again, and --cancel ends it.`,
		Example: `  tarn backup restore shop/data --at 2d --as data-restored --storage-class tarn-nfs
  tarn backup restore --all --storage-class nfs=tarn-nfs,iscsi=tarn-ext4
  tarn backup restore shop/data --path reports/may.pdf --to /var/tmp/restored`,
	}
	var req backup.RestoreRequest
	f := c.Flags()
	all := f.Bool("all", false, "restore every claim that has a backup")
	at := f.String("at", "", "use the last backup up to a time or age, such as 2030-01-31 or 3d")
	parseClasses := bindClasses(c, "storage class of the claims, as NAME or KIND=NAME")
	f.StringVar(&req.As, "as", "", "another claim for the volume, as CLAIM, NAMESPACE/CLAIM or NAMESPACE/")
	f.StringVar(&req.Pool, "to-pool", "", "another pool for the volumes")
	f.StringVar(&req.KMS, "to-kms", "", "encrypt the volumes with this KMS")
	f.BoolVar(&req.Plaintext, "plaintext", false, "restore encrypted volumes without encryption")
	f.BoolVar(&req.DryRun, "dry-run", false, "only list the backups that would be used")
	f.BoolVar(&req.Incomplete, "incomplete", false, "accept a backup that lacks files")
	f.StringArrayVar(&req.Paths, "path", nil, "a file or directory of an NFS volume; repeatable")
	f.StringVar(&req.To, "to", "", "a new directory of the storage host for --path")
	detach := f.Bool("detach", false, "let the restore continue if this command ends")
	cancel := f.Bool("cancel", false, "end the detached restore that has the same arguments")
	c.MarkFlagsMutuallyExclusive("cancel", "dry-run")
	return bindBackup(c, func(s *backupSession) error {
		switch {
		case *all == s.hasSelection():
			return errors.New("select either volumes or a --namespace, or pass --all")
		case req.Plaintext && req.KMS != "":
			return errors.New("cannot combine --plaintext with --to-kms: pass only one of them")
		case (req.To == "") != (len(req.Paths) == 0), req.To != "" && req.As+req.Pool+req.KMS != "":
			return errors.New("single files need both --path and --to, without --as, --to-pool or --to-kms")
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
		req.Scope = s.scope
		if *cancel {
			return cancelRestore(s)
		}
		var key string
		if *detach {
			key = restoreKey(c)
		}
		return runBackups(s, restoreCall(key), req, func(w io.Writer, r backup.Result) error {
			if req.DryRun || req.To != "" {
				return printBackups(w, r)
			}
			var volumes []record.Recoverable
			for _, b := range r.Backups {
				volumes = append(volumes, *b.Restored)
			}
			return errors.Join(printBackups(c.ErrOrStderr(), r), printBoundVolumes(c, w, s.service.Config.DriverName, classes, volumes...))
		})
	})
}

// restoreKey identifies a detached restore by what the user has typed. The request would not do, because an age such
// as 2d gives another time in each run.
func restoreKey(c *cobra.Command) string {
	names, ignored := slices.Sorted(slices.Values(c.Flags().Args())), []string{"detach", "cancel", "dry-run", "storage-class", "output", "json"}
	if len(names) == 1 && strings.HasPrefix(names[0], c.Flag("namespace").Value.String()+"/") {
		ignored = append(ignored, "namespace") // it repeats a part of the name
	}
	return commandLine(c, names, ignored...)
}

func restoreCall(key string) backupCall[backup.RestoreRequest] {
	return backupCall[backup.RestoreRequest]{api.RestoreBackups, func(b dispatch.Backups, ctx context.Context, r backup.RestoreRequest, progress backup.Progress) (backup.Result, error) {
		return b.Restore(ctx, hostapi.RestoreRequest{RestoreRequest: r, Key: key}, progress)
	}}
}

func cancelRestore(s *backupSession) error {
	if err := (dispatch.Backups{Fleet: s.fleet}).CancelRestore(s.command.Context(), restoreKey(s.command)); err != nil {
		return err
	}
	s.command.PrintErrln("canceled the restore; volumes that were already complete remain")
	return nil
}
