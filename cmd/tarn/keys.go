package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

func keysCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "keys",
		Short: "Save and restore all keys, and manage those of encrypted volumes",
		Long: `Manage the keys of encrypted volumes. Each key is wrapped (encrypted) by a KMS and
stored with its volume. The commands work with or without a running daemon, and
while the volumes are in use.

VOLUME is an ID, a UUID, the name of a PersistentVolume, or NAMESPACE/CLAIM.

"save" and "restore" cover the keys that are not stored with a volume.
For the keys of iSCSI authentication (CHAP), see "tarn key".`,
		Example: `  tarn keys status
  tarn keys rewrap --all`,
	}
	c.AddCommand(keysStatusCommand(), keysRewrapCommand(), keysRekeyCommand(), keysVerifyCommand(), keysExportCommand(), keysImportCommand(),
		keysSaveCommand(), keysConfirmCommand(), keysRestoreCommand())
	return c
}

func keysStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the health of each KMS and the key of each encrypted volume",
		Long: `Show the health of each KMS, and the KMS key that wraps the key of each volume. The
command changes nothing. The exit status is 1 if a pool cannot be read, or if a KMS is
unhealthy or refuses a key.`,
		Example: `  tarn keys status --json`,
		Args:    cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		volumes, err := openVolumes(c, flags)
		if err != nil {
			return err
		}
		status, err := volumes.Keys().Status(c.Context())
		for _, k := range status.KMS {
			if k.Error != "" {
				err = errors.Join(err, fmt.Errorf("KMS %q is unhealthy", k.Name))
			}
		}
		if slices.ContainsFunc(status.Volumes, func(e keyring.Entry) bool { return e.State == keyring.Refused }) {
			err = errors.Join(err, errors.New("a KMS refuses the keys of some volumes: do not reboot; restore the KMS key, or run `tarn keys rekey` for each volume that is not locked"))
		}
		return errors.Join(printAs(out, status, printKeyStatus), err)
	}
	return c
}

func openVolumes(c *cobra.Command, flags *config.Flags) (*client.Passive, error) {
	cfg, err := loadConfig(c, flags)
	if err != nil {
		return nil, err
	}
	return client.OpenPassive(cfg, quiet.Logger())
}

func keysRewrapCommand() *cobra.Command {
	return keyActionCommand(keyring.Rewrap, &cobra.Command{
		Use:   "rewrap [VOLUME | --all]",
		Short: "Wrap the keys of volumes with the current key of their KMS",
		Long: `Wrap the key of a volume with the current key of its KMS. Run this command after you
rotate the key of the KMS. The volume's own key and its data do not change.

A linked clone is a volume that was created from another volume or its snapshot with
cloneMode: linked, the default. A volume and its linked clones share one key and are
updated together.

With --all, keys that are already current are skipped. Add --force if the KMS has
changed its key but kept the key ID.

With --to, the keys move to another KMS. Both must be configured and healthy.`,
		Example: `  tarn keys rewrap --all
  tarn keys rewrap tank/pvc-1

  # Move all keys from the KMS "local" to the KMS "vault"
  tarn keys rewrap --all --from local --to vault`,
		Args: cobra.MaximumNArgs(1),
	})
}

func keysRekeyCommand() *cobra.Command {
	return keyActionCommand(keyring.Rekey, &cobra.Command{
		Use:   "rekey VOLUME",
		Short: "Replace the key of a volume and of the clones that share it",
		Long: `Replace the key of a volume with a new random key. ZFS does not encrypt the data
again.

A linked clone is a volume that was created from another volume or its snapshot with
cloneMode: linked, the default. A volume and its linked clones share one key and are
updated together.

The command also rescues an unlocked volume whose KMS key or wrapped key is lost.

If the command is interrupted, the volumes stay usable and you can repeat it. Run
"tarn keys export --output FILE" afterwards, to back up the new key.`,
		Example: `  tarn keys rekey tank/pvc-1`,
		Args:    cobra.ExactArgs(1),
	})
}

func keysVerifyCommand() *cobra.Command {
	return keyActionCommand(keyring.Verify, &cobra.Command{
		Use:   "verify [VOLUME]",
		Short: "Check that encrypted volumes could be unlocked after a reboot",
		Long: `Unwrap the key of a volume with its KMS, and check that ZFS accepts the key. Without
VOLUME, all volumes are checked. The command changes nothing and unlocks nothing.
The exit status is 1 if any check fails.`,
		Example: `  tarn keys verify`,
		Args:    cobra.MaximumNArgs(1),
	})
}

// keyActionCommand adds the flags and the implementation of an action to c.
func keyActionCommand(action keyring.Action, c *cobra.Command) *cobra.Command {
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	request := keyring.Request{Action: action}
	if action != keyring.Rekey {
		c.Flags().BoolVar(&request.All, "all", false, "select all encrypted volumes")
	}
	if action != keyring.Verify {
		c.Flags().StringVar(&request.To, "to", "", "wrap the keys with this `KMS` instead of their own")
	}
	if action == keyring.Rewrap {
		c.Flags().StringVar(&request.From, "from", "", "with --all, select only the keys that this `KMS` wraps")
		c.Flags().BoolVar(&request.Force, "force", false, "with --all, also rewrap the keys that are already current")
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		request.From, request.To = input.Word(request.From), input.Word(request.To)
		switch {
		case len(args) > 0 && request.From != "":
			return errors.New("cannot combine a volume with --from: pass --all instead of the volume")
		case len(args) > 0 && request.All:
			return errors.New("cannot combine a volume with --all: pass only one of them")
		case len(args) > 0:
			request.Volume = strings.TrimSpace(args[0])
		case action == keyring.Verify:
			request.All = true
		case !request.All:
			return errors.New("an argument is missing: pass a volume from `tarn keys status`, or --all")
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		progress := progressLine{os.Stderr}
		outcomes, err := client.ManageKeys(c.Context(), cfg, request, progress.show)
		progress.replace("")
		if err != nil {
			return err
		}
		return printKeyOutcomes(out, string(action), outcomes)
	}
	return c
}

// printKeyOutcomes prints the outcomes of an action, and returns an error if any has failed.
func printKeyOutcomes(out *printer, action string, outcomes []keyring.Outcome) error {
	err := printAs(out, outcomes, printOutcomeTable)
	if slices.ContainsFunc(outcomes, func(o keyring.Outcome) bool { return o.Error != "" }) {
		err = errors.Join(err, fmt.Errorf("cannot %s some volumes: fix the listed causes and repeat the command", action))
	}
	return err
}
