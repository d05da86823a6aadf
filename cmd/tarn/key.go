package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func keyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "key [NODE]",
		Short: "Create the master key or print a node key for iSCSI authentication",
		Long: `Manage the keys from which iSCSI (CHAP) passwords are derived.

Create the master key once on the storage host, with --create. Then print the key
of each NODE, copy it to that node, and pass the file to "tarn serve" there with
--node-key-file. If a node is named like a command, write "tarn key -- NODE".

For the keys of encrypted volumes, see "tarn keys".`,
		Example: `  tarn key --create
  tarn key worker-1 --output worker-1.key`,
		Args: cobra.MaximumNArgs(1),
	}
	defaultFile := cmp.Or(os.Getenv(config.Variable("master-key-file")), config.Default().StateDir+"/master.key")
	masterFile := c.Flags().String("master-key-file", defaultFile, "file of the CHAP master key")
	create := c.Flags().Bool("create", false, "create the master key if it does not exist")
	output := c.Flags().StringP("output", "o", "", "write the node's key to this file with mode 0600 instead of printing it")
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("output") && (len(args) == 0 || *output == "") {
			return errors.New("--output needs a node and a file, as in `tarn key NODE --output FILE`; to set the path of the master key, use --master-key-file")
		}
		read := chap.ReadKey
		if *create {
			read = chap.CreateKey
		}
		master, err := read(*masterFile)
		if errors.Is(err, fs.ErrNotExist) && !*create {
			return fmt.Errorf("%w: pass the path of the master key with --master-key-file, or create the key with --create", err)
		}
		if err != nil {
			return err
		}
		if len(args) == 0 {
			if !*create {
				return fmt.Errorf("an argument is missing: pass a node name, or --create to create the master key")
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), "master key:", *masterFile)
			return err
		}
		node, err := volume.NodeName(strings.TrimSpace(args[0]))
		if err != nil {
			return err
		}
		key := chap.NodeKey(master, node)
		if *output != "" && *output != "-" {
			return writeKey(*output, *masterFile, key)
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), key.Hex())
		return err
	}
	return c
}

// writeKey writes a node's key with mode 0600. It never replaces the master key.
func writeKey(path, masterFile string, key chap.Key) error {
	if existing, err := os.Lstat(path); err == nil {
		master, err := os.Stat(masterFile)
		switch {
		case err != nil:
			return err
		case !existing.Mode().IsRegular():
			return fmt.Errorf("--output %s is not a regular file: choose a different path", path)
		case os.SameFile(existing, master):
			return fmt.Errorf("--output %s is the master key: choose a different path", path)
		}
	}
	if err := atomicfile.Replace(path, []byte(key.Hex()+"\n"), 0o600); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}
