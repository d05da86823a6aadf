package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/backup"
	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/browse"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/dispatch"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func filesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "files",
		Short: "List or fetch the files of a snapshot or a backup",
		Long: `Read the files of an NFS volume from its last backup, from an earlier one with --at,
or from a snapshot with --snapshot. VOLUME is NAMESPACE/CLAIM, the name of a
PersistentVolume, an ID or a UUID. Paths start at the volume's root, and symbolic links
are never followed.`,
		Example: `  tarn files list shop/data reports
  tarn files get shop/data reports/may.pdf > may.tar`,
	}
	c.AddCommand(filesListCommand(), filesGetCommand())
	return c
}

func filesListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list VOLUME [PATH]",
		Short: "List or search the files of a snapshot or a backup",
		Long: `List a directory of an NFS volume, by default its root in the last backup. A backup can
also be read after its claim was deleted.`,
		Example: `  tarn files list shop/data reports --snapshot before-upgrade
  tarn files list shop/data --at 2d --name '*.pdf'`,
		Args: cobra.RangeArgs(1, 2),
	}
	var query browse.Query
	out, read := bindOutput(c), bindFiles(c, &query)
	c.Flags().StringVar(&query.Pattern, "name", "", "search all levels for names that match a pattern, such as '*.pdf'")
	c.Flags().BoolVar(&query.Recursive, "recursive", false, "also list all subdirectories")
	c.RunE = func(c *cobra.Command, args []string) error {
		paths := args[1:]
		if len(paths) == 0 {
			paths = []string{"/"}
		}
		list := fileList{w: c.OutOrStdout(), format: out.format}
		if err := read(args[0], paths, func(p browse.Piece) error { return list.add(p.Entries) }); err != nil {
			return err
		}
		return list.end()
	}
	return c
}

func filesGetCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "get VOLUME PATH...",
		Short: "Fetch files from a snapshot or a backup",
		Long: `Write files and directories of an NFS volume to standard output, as one tar archive.
It has no special files, setuid bits or extended attributes. After a failure, the
archive has no end marker. "kubectl tarn files get" unpacks it into a folder.`,
		Example: `  tarn files get shop/data reports --at 2d > reports.tar`,
		Args:    cobra.MinimumNArgs(2),
	}
	read := bindFiles(c, &browse.Query{AsArchive: true})
	c.RunE = func(_ *cobra.Command, args []string) error {
		if isTerminal(os.Stdout) {
			return errors.New("cannot write a tar archive to a terminal: redirect the output to a file, or use `kubectl tarn files get`")
		}
		return read(args[0], args[1:], func(p browse.Piece) error {
			_, err := os.Stdout.Write(p.Data) // the command's own writer escapes control characters
			return err
		})
	}
	return c
}

// bindFiles adds the flags that select a snapshot or a backup, and returns the function that runs the query.
func bindFiles(c *cobra.Command, query *browse.Query) func(name string, paths []string, write func(browse.Piece) error) error {
	c.Annotations = map[string]string{olderCommand: "tarn backup restore VOLUME --path PATH --to DIRECTORY"}
	var req backup.FilesRequest
	f, flags := c.Flags(), config.Bind(c.Flags())
	snapshot := f.String("snapshot", "", "read this snapshot instead of a backup")
	at := f.String("at", "", "use the last backup up to a time or age, such as 2030-01-31 or 3d")
	f.StringVar(&req.Target, "target", "", "name of the backup target, if there are several")
	f.StringVar(&req.Installation, "installation", "", "select the backups of another installation, or of all")
	f.BoolVar(&req.Incomplete, "incomplete", false, "accept a backup that lacks files")
	f.BoolVar(&query.Plaintext, "plaintext", false, "read the names and files of an encrypted volume")
	bindHost(c)
	return func(name string, paths []string, write func(browse.Piece) error) (err error) {
		for _, path := range paths {
			query.Paths = append(query.Paths, []byte(path))
		}
		_, req.At, err = catalog.ParseTime(*at, time.Now())
		if err := errors.Join(err, checkFilesFlags(c), query.Check()); err != nil {
			return err
		}
		fleet, _, err := loadFleet(c, flags)
		if err != nil {
			return err
		}
		receive := func(p browse.Piece) error {
			if p.Source != "" {
				c.PrintErrln("reading", volume.EscapeLine(p.Source))
			}
			printWarnings(c, p.Warnings...)
			return write(p)
		}
		if *snapshot != "" {
			target := rollback.Target{VolumeID: name, Snapshot: strings.TrimSpace(*snapshot)}
			return fleet.ReadSnapshotFiles(c.Context(), browse.SnapshotRequest{Target: target, Query: *query}, receive)
		}
		req.Names, req.Installation, req.Query = []string{name}, input.Word(req.Installation), *query
		err = dispatch.Backups{Fleet: fleet}.ReadFiles(c.Context(), req, receive)
		if errors.Is(err, dispatch.ErrNoTarget) {
			return fmt.Errorf("%w\nto read a snapshot, pass --snapshot with a name from `tarn snapshots`", err)
		}
		return err
	}
}

func checkFilesFlags(c *cobra.Command) error {
	f := c.Flags()
	// An unset shell variable must not select other data.
	for _, name := range []string{"snapshot", "at", "target", "installation", "name"} {
		if f.Changed(name) && strings.TrimSpace(f.Lookup(name).Value.String()) == "" {
			return fmt.Errorf("--%s is empty: give it a value, or omit it", name)
		}
	}
	for _, name := range []string{"at", "target", "installation", "incomplete"} {
		if f.Changed(name) && f.Changed("snapshot") {
			return fmt.Errorf("cannot combine --snapshot with --%s, which selects a backup: pass only one of them", name)
		}
	}
	return nil
}
