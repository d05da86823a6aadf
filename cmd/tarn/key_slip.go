package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// separateKeyCommands explains a mix-up of `tarn key` and `tarn keys`. The first takes any word
// for the name of a node, so it would print a secret, or write it over the file in --output.
func separateKeyCommands(key, keys *cobra.Command) {
	meant := map[string]string{"create": "tarn key --create", "help": "tarn key --help", "list": "tarn keys status"}
	var subcommands []string
	for _, c := range keys.Commands() {
		subcommands = append(subcommands, c.Name())
		for _, name := range append([]string{c.Name()}, c.Aliases...) {
			meant[name] = "tarn keys " + c.Name()
		}
	}
	refuseFirst(key, func(args []string) error {
		if len(args) == 0 || meant[input.Word(args[0])] == "" || key.ArgsLenAtDash() == 0 {
			return nil
		}
		word := input.Word(args[0])
		return fmt.Errorf("%q is not a command of `tarn key`: use `%s`; for the iSCSI key of a node with this name, use `tarn key -- %[1]s`", word, meant[word])
	})
	refuseFirst(keys, func(args []string) error {
		if len(args) == 0 {
			return nil
		}
		if _, err := volume.NodeName(args[0]); err != nil || input.Nearest(args[0], subcommands) != "" {
			return nil //nolint:nilerr // the usual message explains a word that is not a node's name
		}
		return fmt.Errorf("unknown command %q: use `tarn keys` with one of %s; for the iSCSI key of a node, use `tarn key NODE`", args[0], strings.Join(subcommands, ", "))
	})
	explain := keys.FlagErrorFunc()
	keys.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && c == keys && unknown.GetSpecifiedName() == "create" {
			return fmt.Errorf("%w: to create the master key for iSCSI, use `tarn key --create`", err)
		}
		return explain(c, err)
	})
}

// refuseFirst makes a command apply a test to its arguments before it reports any other mistake.
func refuseFirst(c *cobra.Command, test func(args []string) error) {
	validate, explain := c.Args, c.FlagErrorFunc()
	c.Args = func(c *cobra.Command, args []string) error { return cmp.Or(test(args), validate(c, args)) }
	c.SetFlagErrorFunc(func(failed *cobra.Command, err error) error {
		if failed != c {
			return explain(failed, err) // subcommands inherit this function
		}
		return cmp.Or(test(c.Flags().Args()), explain(c, err))
	})
}
