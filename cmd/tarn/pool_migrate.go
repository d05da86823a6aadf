package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// replicationCommand completes a command that takes a pool and calls the daemon.
func replicationCommand(c *cobra.Command, do func(c *cobra.Command, socket, name string) error) *cobra.Command {
	return configuredReplicationCommand(c, func(_ config.Config, socket, name string) error { return do(c, socket, name) })
}

// configuredReplicationCommand is like replicationCommand, and passes on the configuration.
func configuredReplicationCommand(c *cobra.Command, do func(cfg config.Config, socket, name string) error) *cobra.Command {
	flags := config.Bind(c.Flags())
	c.Args = cobra.ExactArgs(1)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		socket, err := api.ReplicationSocket(cfg)
		if err != nil {
			return err
		}
		return do(cfg, socket, strings.TrimSpace(args[0]))
	}
	return c
}

func migrateCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate POOL --to HOST",
		Short: "Copy a pool to another host and hand it over while pods run",
		Long: `Copy a pool to another host in rounds, pause the I/O of the nodes, send the rest, and
make the copy active. The pods keep their mounts. This host keeps its copy as a standby.

Ctrl-C calls the migration off until the handover. After any interruption, repeat
the command. It continues where it has stopped.`,
		Example: `  tarn pool migrate tank --to 192.0.2.11 --dry-run
  tarn pool migrate tank --to storage-2`,
	}
	var r replica.MigrateRequest
	c.Flags().StringVar(&r.To, "to", "", "the new host: its name in hosts, or its address for replication")
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "only list the obstacles and what stays behind")
	c.Flags().DurationVar(&r.MaxPause, "max-pause", 5*time.Minute, "call the migration off if the final round would take longer")
	return configuredReplicationCommand(c, func(cfg config.Config, socket, name string) error {
		if r.Pool, r.To = name, replicationAddress(cfg, r.To); r.To == "" {
			return errors.New("--to is missing: pass the address of the new host")
		}
		if r.MaxPause <= 0 {
			return errors.New("--max-pause must be longer than zero, such as 5m")
		}
		line := progressLine{os.Stderr}
		survey, err := api.MigratePool.Call(c.Context(), socket, r, func(p replica.Progress) {
			if p.Text == "" {
				line.replace(describeTransfer(p))
				return
			}
			line.replace("")
			c.PrintErrln(terminal.EscapeLine(p.Text))
		})
		if line.replace(""); err != nil && c.Context().Err() != nil {
			return errors.New("the migration is called off, unless the handover had begun: see `tarn pool status`")
		} else if err != nil {
			return err
		}
		if _, err = fmt.Fprint(c.OutOrStdout(), describeMigration(r, survey)); err == nil && len(survey.Obstacles) > 0 {
			return exitCode(1)
		}
		return err
	})
}

// replicationAddress returns the address at which a listed host receives copies. It returns any other text unchanged.
func replicationAddress(cfg config.Config, name string) string {
	h, _ := cfg.Hosts.Find(strings.TrimSpace(name))
	for _, address := range h.Addresses() {
		if slices.Contains(cfg.Replication.Hosts, address) {
			return address
		}
	}
	return name
}

func describeTransfer(p replica.Progress) string {
	if p.SentBytes == 0 || p.Elapsed <= 0 {
		return "comparing the copies"
	}
	perSecond := float64(p.SentBytes) / p.Elapsed.Seconds()
	left := time.Duration(float64(p.ExpectedBytes-p.SentBytes)/perSecond) * time.Second
	return fmt.Sprintf("%s of %s, %s/s, %s left", volume.Size(p.SentBytes).Rounded(), volume.Size(p.ExpectedBytes).Rounded(), volume.Size(perSecond).Rounded(), left)
}

func describeMigration(r replica.MigrateRequest, s replica.Survey) string {
	text := bulletList("Not copied", s.LeftBehind) + bulletList("Different on the target", s.Differences)
	switch {
	case len(s.Obstacles) > 0:
		return text + bulletList("Pool "+r.Pool+" cannot migrate yet", s.Obstacles)
	case r.DryRun:
		return text + fmt.Sprintf("Pool %s can migrate to %s. Volumes: %d, data: %s.\n", r.Pool, r.To, s.Volumes, volume.Size(s.DataBytes).Rounded())
	}
	return text + fmt.Sprintf("Pool %[1]s is served by %[2]s. This host keeps its copy as a standby.\n"+
		"If the pool will not return, run `tarn pool forget %[1]s` on %[2]s, which frees the snapshots for the way back.\n", r.Pool, r.To)
}

// bulletList returns a title and its items, or "" without items.
func bulletList(title string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	var text strings.Builder
	text.WriteString(title + ":\n")
	for _, item := range items {
		text.WriteString("  - " + terminal.EscapeLine(item) + "\n")
	}
	return text.String()
}

func forgetCommand() *cobra.Command {
	return replicationCommand(&cobra.Command{
		Use:   "forget POOL",
		Short: "Free the snapshots that a pool keeps for its copies",
		Long: `Destroy the snapshots that the active pool shares with its copies on other hosts.
The copies stay usable, but their next round sends most of the data again.
The command also confirms that a migrated or promoted pool needs no standby.`,
		Example: "  tarn pool forget tank",
	}, func(c *cobra.Command, socket, name string) error {
		count, err := api.ForgetCopies.Call(c.Context(), socket, name, nil)
		if err == nil {
			_, err = fmt.Fprintf(c.OutOrStdout(), "Destroyed snapshots: %d.\n", count)
		}
		return err
	})
}
