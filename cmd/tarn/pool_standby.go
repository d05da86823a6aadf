package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func poolStatusCommand() *cobra.Command {
	c := &cobra.Command{Use: "status", Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		hosts, err := openHosts(c, cfg)
		if err != nil {
			return err
		}
		list, err := hosts.Replicas(c.Context())
		if list == nil {
			return err
		}
		return errors.Join(printList(out, list, err, "no pool has a second host", printCopies), err)
	}
	return c
}

// printCopies writes the table of `tarn pool status`. Only that of a router has the column HOST.
func printCopies(w io.Writer, list []dispatch.Replica) error {
	rows := [][]string{{"POOL", "ROLE", "GENERATION", "OTHER HOST", "STANDBY", "HELD"}}
	if len(list) > 0 && list[0].On != "" {
		rows[0] = append(rows[0], "HOST")
	}
	var notes string
	for _, r := range list {
		age := "-"
		if r.Host != "" {
			age = r.Age(time.Now())
		}
		row, pool := []string{r.Pool, r.Role, fmt.Sprint(r.Generation), orDash(r.Host), age, volume.Size(r.HeldBytes).Rounded()}, r.Pool
		if r.On != "" {
			row, pool = append(row, r.On), pool+" on "+r.On
		}
		rows = append(rows, row)
		notes += bulletList("Problems of pool "+pool, status.ReplicaWarnings(r.Replica, time.Now())) +
			bulletList("Vanished volumes of pool "+pool, r.Vanished) +
			bulletList("Deleted or lost on an older sender, and kept for seven days", r.Unexplained) +
			bulletList("Diverged data, which `tarn adopt` accepts while this host serves pool "+pool, r.Diverged)
	}
	if err := printRows(w, rows); err != nil {
		return err
	}
	_, err := fmt.Fprint(w, notes)
	return err
}

func syncCommand() *cobra.Command {
	return replicationCommand(&cobra.Command{
		Use:     "sync POOL",
		Short:   "Update the standby of a pool now",
		Long:    "Replicate the pool to its standby host once, and wait until that is done.",
		Example: "  tarn pool sync tank",
	}, func(c *cobra.Command, socket, name string) error {
		r, err := api.SyncPool.Call(c.Context(), socket, name, nil)
		if err == nil {
			_, err = fmt.Fprintf(c.OutOrStdout(), "The standby on %s is %s.\n", r.Host, r.Age(time.Now()))
		}
		return err
	})
}

func verifyStandbyCommand() *cobra.Command {
	return replicationCommand(&cobra.Command{
		Use:   "verify POOL",
		Short: "Check that this host could serve its standby",
		Long: `Read all volumes of a standby, unwrap their keys, and check the servers of this host.
The next round replaces each damaged volume. The exit status is 1 if it finds a fault.`,
		Example: "  tarn pool verify tank",
	}, func(c *cobra.Command, socket, name string) error {
		s, err := api.VerifyStandby.Call(c.Context(), socket, name, nil)
		if err != nil {
			return err
		}
		if _, err = fmt.Fprint(c.OutOrStdout(), describeStandby(s)); err == nil && (len(s.Faults) > 0 || s.Synced.IsZero()) {
			return exitCode(1)
		}
		return err
	})
}

func describeStandby(s api.Standby) string {
	text := fmt.Sprintf("Standby of pool %s: %s. Volumes: %d, snapshots: %d, faults: %d.\n", s.Pool, s.Age(time.Now()), len(s.Volumes), len(s.Snapshots), len(s.Faults)) +
		bulletList("Faults", s.Faults) + bulletList("Differences from the cluster", s.Missing) + bulletList("Another copy may be newer", s.Rivals)
	if s.NotCompared != "" {
		text += "Claims and snapshots were not compared: " + terminal.EscapeLine(s.NotCompared) + ".\n"
	}
	return text
}

const stepsAfterPromotion = `Pool %s is served on this host, in generation %d. Volumes that are still mounted now fail.
If a StatefulSet has whenScaled: Delete, set that to Retain first, or step 1 deletes its claims.
The PersistentVolumes stay. For each workload of the pool:
  1. Stop its pods:       kubectl scale --replicas 0 KIND/NAME
  2. Wait until its volumes are gone from:  kubectl get volumeattachments
  3. Start its pods:      kubectl scale --replicas COUNT KIND/NAME
`

func promoteCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "promote POOL",
		Short: "Serve the standby of a pool whose host is lost",
		Long: `Make this host's standby the active copy. The writes since the last round are lost,
and all pods of the pool must restart. The command refuses while the active host
answers. It shows the age of the copy, and asks before it changes anything.`,
		Example: "  tarn pool promote tank",
	}
	confirm := bindYes(c)
	again := c.Flags().Bool("again", false, "start a new generation on an active copy that the nodes ignore")
	return replicationCommand(c, func(c *cobra.Command, socket, name string) error {
		c.PrintErrln("checking that no other host serves the pool, which can take two minutes")
		method := api.PromoteAgain
		if !*again {
			method = api.PromotePool
			s, err := api.PlanPromotion.Call(c.Context(), socket, name, nil)
			if err != nil {
				return err
			}
			if _, err := fmt.Fprint(c.OutOrStdout(), describeStandby(s)); err != nil {
				return err
			}
		}
		if err := confirm("All later writes are lost, and the pods must restart. Type yes to promote this copy: ", "the copy was not promoted"); err != nil {
			return err
		}
		r, err := method.Call(c.Context(), socket, name, nil)
		if err == nil {
			_, err = fmt.Fprintf(c.OutOrStdout(), stepsAfterPromotion, r.Pool, r.Generation)
		}
		return err
	})
}
