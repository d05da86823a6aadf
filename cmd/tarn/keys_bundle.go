package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/cli/keybundle"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keySecretsVariable holds values of --secret. The chart and the manifests set it.
const keySecretsVariable = "KEY_SECRETS"

func keysSaveCommand() *cobra.Command {
	c := &cobra.Command{Use: "save", Args: cobra.NoArgs}
	isUnconfirmed := c.Flags().Bool("unconfirmed", false, "")
	c.Flags().Lookup("unconfirmed").Hidden = true // for the plugin, which runs `keys confirm` after it has written the file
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
		if *isUnconfirmed {
			return machine.Send(c.Context(), c.OutOrStdout(), passphrase)
		}
		return machine.Save(c.Context(), c.OutOrStdout(), passphrase)
	}
	return c
}

func keysConfirmCommand() *cobra.Command {
	c := &cobra.Command{Use: "confirm", Short: "Record that the keys on standard input are saved", Hidden: true, Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		machine, err := openMachine(c, flags, c.PrintErrln)
		if err != nil {
			return err
		}
		bundle, err := keybundle.Read(c.InOrStdin())
		if err == nil {
			machine.Confirm(c.Context(), bundle)
		}
		return err
	}
	return c
}

func keysRestoreCommand() *cobra.Command {
	c := &cobra.Command{Use: "restore", Args: cobra.NoArgs}
	o := keybundle.Options{Secrets: map[string]string{}}
	c.Flags().BoolVar(&o.HoldCA, "hold-ca", false, help.Flag("hold-ca"))
	c.Flags().StringVar(&o.From, "from", "", help.Flag("from"))
	secrets := c.Flags().StringSlice("secret", nil, help.Flag("secret"))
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
