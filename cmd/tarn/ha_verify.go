package main

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/verify"
)

func haVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "verify",
		Short: "Check both copies of the pool, and repair the standby's",
		Long: `Scrub the pool. If it is clean, compare the standby's copy with it, and repair that
copy. Run the command on the active host. Pods keep running, and the pool does not
move. With shared disks, the command only scrubs.

The exit status is 0 if the pool is clean or was repaired.`,
		Example: "  tarn ha verify",
		Args:    cobra.NoArgs,
	}
	ifDue := c.Flags().Bool("if-due", false, "run only on the active host, and 30 days after the last result")
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		v, err := localVerifier(c)
		if err != nil {
			return err
		}
		// Neither a second signal nor a closed terminal may end the process while DRBD is disconnected.
		ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
		defer stop()
		signal.Ignore(syscall.SIGHUP)
		if *ifDue {
			if due, err := v.IsDue(ctx, time.Now()); err != nil || !due {
				return err
			}
		}
		record, err := v.Run(ctx)
		if *ifDue && errors.Is(err, verify.ErrRunning) {
			return nil
		}
		if record.Result != "" {
			err = errors.Join(err, printAs(out, record, v.Print))
		}
		if err != nil || record.Result.IsIntact() {
			return err
		}
		return exitCode(1)
	}
	return c
}

func localVerifier(c *cobra.Command) (verify.Verifier, error) {
	cluster, err := readCluster()
	if err != nil {
		return verify.Verifier{}, err
	}
	host, err := os.Hostname()
	if err != nil {
		return verify.Verifier{}, err
	}
	self, peer, err := cluster.Pair(host)
	return verify.Verifier{
		Pool: cluster.Pool, Self: self.Name, Peer: peer.Name, Volumes: cluster.Volumes(),
		Runner: run.New(quiet.Logger()), Root: os.DirFS("/"), LockFile: verify.LockFile,
		Progress: func(text string) { c.PrintErrln(text) },
	}, err
}
