package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/command/keybundle"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keySecretsVariable holds values of --secret. The chart and the manifests set it.
const keySecretsVariable = "KEY_SECRETS"

func keysSaveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "save",
		Short: "Print all keys that a recovery needs, encrypted",
		Long: `Print the master key, the keys of Tarn's KMS provider, the secrets of the backup
targets and the CA as one encrypted file. The first line of standard input is the
passphrase, with at least 12 characters. The program age opens the file too.

With the setting hosts, run the command on a holder of the CA, which reads the keys
of all hosts. If a key is missing, the command names it, prints the others, and
exits with 1.`,
		Example: `  tarn keys save < passphrase > tarn-keys.age`,
		Args:    cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		machine, err := openMachine(c, flags, c.PrintErrln)
		if err != nil {
			return err
		}
		passphrase, err := keybundle.ReadPassphrase(c.InOrStdin())
		if err != nil {
			return err
		}
		return machine.Save(c.Context(), c.OutOrStdout(), passphrase)
	}
	return c
}

func keysRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore",
		Short: "Restore missing keys from a saved file, or move the CA",
		Long: `Restore the keys of "tarn keys save". Standard input has a line with the passphrase,
and then the file: pipe "cat passphrase tarn-keys.age" into the command.

In a pod, the command creates Secrets. On a host, it creates the files that the
configuration names, and needs no daemon. It is safe to repeat. It keeps all present
keys and all removals of machines, and replaces a CA only if no machine has joined
it by token. The exit status is 1 if a key could not be restored.`,
		Example: `  tarn keys restore < <(cat passphrase tarn-keys.age)
  tarn keys restore --hold-ca < <(cat passphrase tarn-keys.age)`,
		Args: cobra.NoArgs,
	}
	o := keybundle.Options{Secrets: map[string]string{}}
	c.Flags().BoolVar(&o.HoldCA, "hold-ca", false, "make a machine that has joined by token a holder of the CA")
	c.Flags().StringVar(&o.From, "from", "", "take the KMS keys and backup secrets of the host with this name")
	secrets := c.Flags().StringSlice("secret", nil, "in a pod: kms=NAME or backup/TARGET=NAME, for a Secret that the chart's values do not name")
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		o.From = input.Word(o.From)
		for _, pair := range append(input.List(os.Getenv(keySecretsVariable)), *secrets...) {
			item, name, _ := strings.Cut(input.Word(pair), "=")
			if o.Secrets[item] = name; item != "kms" && !strings.HasPrefix(item, "backup/") || !volume.ValidSubdomain(name) {
				return fmt.Errorf("--secret is %q: write kms=NAME or backup/TARGET=NAME", pair)
			}
		}
		machine, err := openMachine(c, flags, c.Println)
		if err != nil {
			return err
		}
		bundle, err := keybundle.Read(c.InOrStdin())
		if err != nil {
			return err
		}
		return machine.Restore(c.Context(), bundle, o)
	}
	return c
}

func openMachine(c *cobra.Command, flags *config.Flags, report func(...any)) (keybundle.Machine, error) {
	if isTerminal(os.Stdin) {
		return keybundle.Machine{}, errors.New("standard input is a terminal, which would show the passphrase: pipe it in as --help shows, and use `kubectl exec` without -t")
	}
	cfg, err := loadConfig(c, flags)
	if err != nil {
		return keybundle.Machine{}, err
	}
	return keybundle.Open(cfg, report)
}
