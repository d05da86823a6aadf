package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
)

func filesCommand() *cobra.Command {
	c := &cobra.Command{Use: "files"}
	c.AddCommand(filesListCommand(), filesGetCommand())
	return c
}

func filesListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list VOLUME [PATH]", Args: cobra.RangeArgs(1, 2)}
	var query browse.Query
	out, read := bindOutput(c), bindFiles(c, &query)
	c.Flags().StringVar(&query.Pattern, "name", "", help.Flag("name"))
	c.Flags().BoolVar(&query.Recursive, "recursive", false, help.Flag("recursive"))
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
	c := &cobra.Command{Use: "get VOLUME PATH...", Args: cobra.MinimumNArgs(2)}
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
	var req backup.FilesRequest
	f, flags := c.Flags(), config.Bind(c.Flags())
	snapshot := f.String("snapshot", "", help.Flag("snapshot"))
	at := f.String("at", "", help.Flag("at"))
	f.StringVar(&req.Target, "target", "", help.Flag("target"))
	f.StringVar(&req.Installation, "installation", "", help.Flag("installation"))
	f.BoolVar(&req.Incomplete, "incomplete", false, help.Flag("incomplete"))
	f.BoolVar(&query.Plaintext, "plaintext", false, help.Flag("plaintext/files"))
	bindHost(c)
	return func(name string, paths []string, write func(browse.Piece) error) (err error) {
		for _, path := range paths {
			query.Paths = append(query.Paths, []byte(path))
		}
		_, req.At, err = catalog.ParseTime(*at, time.Now())
		if err := errors.Join(err, checkFilesFlags(c), query.Check()); err != nil {
			return err
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		if req.AskingCluster, err = ownCluster(c.Context(), cfg); err != nil {
			return err
		}
		fleet, err := openFleet(c, cfg)
		if err != nil {
			return err
		}
		receive := func(p browse.Piece) error {
			if p.Source != "" {
				c.PrintErrln("reading", terminal.EscapeLine(p.Source))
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
