package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
)

func certCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cert [ADDRESS...]",
		Short: "Create the certificates with which nodes follow a pool to another host",
		Long: `Create a certificate authority, and certificates for the storage hosts, the nodes
and the routers. Run the command on one machine and copy the results.

The command is safe to repeat. It keeps existing certificates, and renews those
that expire within a year.

You can usually omit ADDRESS, because Tarn does not need it. Pass the IP addresses
or DNS names of the storage hosts only if another program, such as Envoy, connects
to them to ask where the pools are. Each ADDRESS is added to the hosts' certificate,
so that such a program can verify the host.`,
		Example: `  tarn cert
  tarn cert --dir certs 192.0.2.10 192.0.2.11`,
		Args: cobra.ArbitraryArgs,
	}
	dir := c.Flags().String("dir", config.Default().StateDir+"/certs", "directory for the certificates")
	c.RunE = func(c *cobra.Command, args []string) error {
		if strings.TrimSpace(*dir) == "" {
			return errors.New("--dir is empty: pass a directory, or omit the flag")
		}
		if err := certs.Create(*dir, args); err != nil {
			return err
		}
		_, err := fmt.Fprintf(c.OutOrStdout(), "copy to each storage host: %s\ncopy to each node:         %s\nkeep secret, for renewals: %s\nkeep secret, for a router: %s\n",
			filepath.Join(*dir, certs.HostDir), filepath.Join(*dir, certs.NodeDir), filepath.Join(*dir, certs.AuthorityFile), filepath.Join(*dir, certs.RouterDir))
		return err
	}
	return c
}
