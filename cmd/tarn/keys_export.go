package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/keyexport"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
)

func keysExportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "export",
		Short: "Back up the wrapped keys of all volumes",
		Long: `Add the wrapped keys of all volumes to the JSON file that --output names. The file
keeps all its earlier entries, newest first. In a container, the path is on the
storage host. Without a file, the command prints the current keys.

The output contains no plain key, and is useless without the KMS. To restore a key,
use "tarn keys import".

The exit status is 1 if a pool or a wrapped key cannot be read.`,
		Example: `  tarn keys export --output /root/volume-keys.json`,
		Args:    cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	out.allowFile()
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		volumes, err := client.OpenPassive(cfg, quiet.Logger())
		if err != nil {
			return err
		}
		list, unreadable := volumes.Keys().Export(c.Context())
		if out.file == "" {
			return errors.Join(printAs(out, list, printJSON), unreadable)
		}
		path, err := filepath.Abs(out.file)
		if err != nil {
			return err
		}
		kept, err := keyexport.Update(c.Context(), path, list, time.Now())
		if err == nil {
			if err := keysave.RecordExport(cfg.StateDir, list, unreadable == nil, time.Now()); err != nil {
				c.PrintErrln("warning: cannot record which keys are exported, so Tarn cannot report their changes:", err)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s has %d current and %d earlier entries. Keep a copy outside this host.\n", path, len(list), kept)
		}
		return errors.Join(err, unreadable)
	}
	return c
}

func keysImportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "import FILE VOLUME",
		Short: "Restore the wrapped key of a volume from an export",
		Long: `Restore a missing or wrong wrapped key from a file of "tarn keys export". The command
tries the volume's entries in turn, and stores the first key that ZFS accepts. It
never replaces a key that works. In a container, FILE is a path on the storage host.`,
		Example: `  tarn keys import /root/volume-keys.json tank/pvc-1`,
		Args:    cobra.ExactArgs(2),
	}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		volumes, err := openVolumes(c, flags)
		if err != nil {
			return err
		}
		backups, err := keyexport.Read(args[0])
		if err != nil {
			return err
		}
		outcomes, err := volumes.Keys().Import(c.Context(), strings.TrimSpace(args[1]), backups)
		if err != nil {
			return err
		}
		return printKeyOutcomes(out, "import the key of", outcomes)
	}
	return c
}
