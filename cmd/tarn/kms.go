package main

import (
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/daemon"
)

var errNoKeyFile = errors.New("--key-file is missing: pass a path such as /etc/tarn/kms.keys")

func kmsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "kms",
		Short: "Run a local key management service for encrypted volumes",
		Long: `Run a Kubernetes KMS v2 plugin that keeps its keys in a local file.

Use this plugin if you have no other key management service (KMS). Both Tarn and
kube-apiserver can use it.`,
		Example: `  tarn kms rotate --key-file /etc/tarn/kms.keys
  tarn kms serve --key-file /etc/tarn/kms.keys`,
	}
	c.AddCommand(kmsServeCommand(), kmsRotateCommand(), kmsCreateSecretCommand(), kmsRotateSecretCommand())
	return c
}

func kmsServeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the keys of a key file on a Unix socket",
		Long: `Serve KMS v2 requests on a Unix socket until SIGINT or SIGTERM.

The newest key in the file encrypts, and all keys decrypt. Changes to the file
take effect without a restart. Only root and the current user can connect.`,
		Example: `  tarn kms serve --endpoint unix:///run/tarn/kms.sock --key-file /etc/tarn/kms.keys`,
		Args:    cobra.NoArgs,
	}
	endpoint := c.Flags().String("endpoint", "unix:///run/tarn/kms.sock", "socket to listen on")
	keyFile := c.Flags().String("key-file", "", `file that "tarn kms rotate" created (required)`)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *keyFile == "" {
			return errNoKeyFile
		}
		return daemon.RunProvider(c.Context(), *endpoint, *keyFile, logrus.New())
	}
	return c
}

func kmsRotateCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Add a key to a key file, or create the file",
		Long: `Add a new key to a key file, and create the file if it does not exist.

The new key encrypts from now on. Older keys stay in the file and still decrypt.
To move existing volumes to the new key, run "tarn keys rewrap --all".`,
		Example: `  tarn kms rotate --key-file /etc/tarn/kms.keys`,
		Args:    cobra.NoArgs,
	}
	keyFile := c.Flags().String("key-file", "", "file to add the key to (required)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *keyFile == "" {
			return errNoKeyFile
		}
		id, err := provider.Rotate(c.Context(), *keyFile)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Added the key %s to %s. Back up this file now.\n", id, *keyFile)
		return err
	}
	return c
}
