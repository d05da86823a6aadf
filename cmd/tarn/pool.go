package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

func poolCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "pool",
		Short:   "Move or copy a pool to another storage host",
		Long:    "Move a pool to another storage host while pods keep running, or keep a standby there.",
		Example: "  tarn pool drain tank",
	}
	c.AddCommand(drainCommand(), migrateCommand(), poolStatusCommand(), syncCommand(), verifyStandbyCommand(), promoteCommand(), forgetCommand(),
		acceptCommand(), resendCommand(), restoreVanishedCommand(), discardVanishedCommand())
	return c
}

func drainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "drain POOL",
		Short: "Pause the I/O of all nodes and free a pool for zpool export",
		Long: `Prepare a pool for a move to another host. The daemon finishes running calls, waits
until all nodes pause their I/O, and removes the pool's exports. The I/O continues
when a host imports the pool, or after --undo.

If a call or a node takes longer than --timeout, the pool stays in service.`,
		Example: `  tarn pool drain tank --config /etc/tarn/tarn.yaml

  # Serve the pool on this host again
  tarn pool drain tank --undo --config /etc/tarn/tarn.yaml`,
		Args: cobra.ExactArgs(1),
	}
	flags := config.Bind(c.Flags())
	var r move.DrainRequest
	c.Flags().DurationVar(&r.Timeout, "timeout", time.Minute, "how long to wait for running calls, and then for the nodes")
	c.Flags().BoolVar(&r.Force, "force", false, "continue although multihost is off, nodes do not acknowledge and can get I/O errors, or volumes could not be unlocked again")
	undo := c.Flags().Bool("undo", false, "serve a drained pool on this host again")
	c.MarkFlagsMutuallyExclusive("force", "undo")
	c.RunE = func(c *cobra.Command, args []string) error {
		if r.Timeout <= 0 {
			return errors.New("--timeout must be longer than zero, such as 1m")
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		socket, err := api.Socket(cfg)
		if err != nil {
			return err
		}
		method := api.DrainPool
		if *undo {
			method = api.UndoDrain
		}
		r.Pool = strings.TrimSpace(args[0])
		found, err := method.Call(c.Context(), socket, r, func(line string) { c.PrintErrln(line) })
		if err != nil {
			return err
		}
		text := fmt.Sprintf("Pool %s is served on this host.\n", found.Zpool)
		if !*undo {
			text = nextSteps(found, cfg.StateDir)
		}
		_, err = fmt.Fprint(c.OutOrStdout(), text)
		return err
	}
	return c
}

// nextSteps returns the instructions that follow a drain.
func nextSteps(found move.DrainResult, stateDir string) string {
	text := fmt.Sprintf("Pool %s is drained. The nodes hold their I/O until a host serves the pool.\n", found.Zpool)
	if found.HasSecrets {
		text += fmt.Sprintf("First copy the files in %s to the other host, or the nodes cannot log in there.\n", filepath.Join(stateDir, "chap"))
	}
	if found.HasFailover {
		return text + fmt.Sprintf("Pacemaker manages this pool, so never export or import it yourself. See `tarn ha status`.\n"+
			"  To move it:    tarn ha move\n  To stay here:  tarn pool drain --undo %s\n", found.Pools[0])
	}
	return text + fmt.Sprintf("  On this host:       zpool export %[1]s\n  On the other host:  zpool import %[1]s\n  To stay here:       tarn pool drain --undo %[2]s\n",
		found.Zpool, found.Pools[0]) +
		"On a host that is also a node, import with -d DEVICE for each disk. A search would hang on the paused volumes.\n"
}
