package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func kmsCreateSecretCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "create-secret",
		Short: "Print a Kubernetes Secret with a new key file",
		Long: `Print the manifest of a Kubernetes Secret that holds a new key file.

Pipe the manifest into "kubectl -n tarn create -f -". The API server accepts it
only if the Secret does not exist yet.

The command writes no file, so it can run in Tarn's pods with "kubectl exec". Do
not use "kubectl run", because the node would store the key in the pod's log.`,
		Example: `  tarn kms create-secret`,
		Args:    cobra.NoArgs,
	}
	name := c.Flags().String("name", "tarn-kms-keys", "name of the Secret")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !volume.ValidSubdomain(*name) {
			return fmt.Errorf("--name is %q: use a name such as tarn-kms-keys", *name)
		}
		manifest, id, err := provider.NewSecret(*name)
		if err != nil {
			return err
		}
		return printSecret(c, manifest, id)
	}
	return c
}

func kmsRotateSecretCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rotate-secret",
		Short: "Add a key to the manifest of a Kubernetes Secret",
		Long: `Read the manifest of a Kubernetes Secret from standard input, add a key to its
key file, and print the manifest.

Pipe "kubectl -n tarn get secret tarn-kms-keys -o json" into the command, and its
output into "kubectl replace -f -". The command fails unless the Secret already has
a key. The API server refuses the result if the Secret has changed in the meantime.`,
		Example: `  tarn kms rotate-secret < secret.json`,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			manifest, id, err := provider.RotateSecret(c.InOrStdin())
			if err != nil {
				return err
			}
			return printSecret(c, manifest, id)
		},
	}
}

func printSecret(c *cobra.Command, manifest []byte, id string) error {
	if _, err := fmt.Fprintf(c.OutOrStdout(), "%s\n", manifest); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.ErrOrStderr(), "The manifest has the new key %s. Back up the Secret once it is stored.\n", id)
	return err
}
