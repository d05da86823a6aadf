package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func adoptCommand() *cobra.Command {
	c := &cobra.Command{
		Use:        "adopt DATASET [--protocol PROTOCOL]",
		Short:      "Turn an existing ZFS dataset into a volume, keeping its data",
		SuggestFor: []string{"import"},
		Long: `Turn a ZFS filesystem or zvol into a volume, and print the volume's ID and size.

DATASET is moved under the parent dataset of a configured pool with "zfs rename",
so both must be in the same ZFS pool. DATASET must not be in use: unmount it first.
A running daemon can serve the volume immediately.

The replica of a volume keeps its parameters, its claim and its wrapped key.

For the claims of democratic-csi and zfs-localpv, use "kubectl tarn import".`,
		Example: `  tarn adopt tank/photos --protocol nfs --size 100Gi --config /etc/tarn/tarn.yaml
  tarn adopt tank/vm-disk --protocol iscsi --block --config /etc/tarn/tarn.yaml
  tarn adopt tank/media --protocol nfs --as shop/media --storage-class tarn-nfs --pv-only
  tarn adopt tank/restored/pvc-1 --pv-yaml --storage-class tarn-nfs`,
		Args: cobra.ExactArgs(1),
	}
	var req adopt.Request
	c.Flags().StringVar(&req.Protocol, "protocol", "", "protocol of the volume: nfs for a filesystem, iscsi or nvme for a zvol (required, except for the replica of a volume)")
	c.Flags().StringVar(&req.Name, "name", "", "name of the volume (default: the last part of the dataset's name)")
	c.Flags().StringVar(&req.Pool, "pool-name", "", "configured pool to adopt into, if several share the dataset's ZFS pool")
	c.Flags().StringVar(&req.FSType, "fs-type", "", "filesystem type that the zvol must contain (default: detected)")
	c.Flags().BoolVar(&req.Block, "block", false, "adopt the zvol as a raw block volume, whatever it contains")
	c.Flags().Int64Var(&req.SizeBytes, "size", 0, "quota of a filesystem, in bytes or as in 10Gi (default: its refquota, or else the size it can currently grow to)")
	asPV := c.Flags().Bool("pv-yaml", false, "print the volume's PersistentVolume as YAML instead")
	as := c.Flags().String("as", "", "record this NAMESPACE/CLAIM, and print its PersistentVolume and claim instead")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "only check the dataset, and print the future volume's ID and size")
	pvOnly := bindPVOnly(c)
	load := bindConfigAndClasses(c, "with --as or --pv-yaml: storage class of the volume's claim")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, classes, err := load()
		if err != nil {
			return err
		}
		req.Protocol, req.FSType, req.Pool = input.Word(req.Protocol), input.Word(req.FSType), input.Word(req.Pool)
		hasClaim := c.Flags().Changed("as")
		req.As.Namespace, req.As.Claim, _ = strings.Cut(strings.TrimSpace(*as), "/")
		switch {
		case len(classes) > 0 && !*asPV && !hasClaim:
			return errors.New("--storage-class requires --pv-yaml or --as")
		case *pvOnly && !hasClaim:
			return errors.New("--pv-only requires --as, which names the claim that the PersistentVolume is reserved for")
		case hasClaim && (!volume.ValidSubdomain(req.As.Claim) || !volume.ValidSubdomain(req.As.Namespace) || strings.Contains(req.As.Namespace, ".")):
			return fmt.Errorf("--as is %q; it must be NAMESPACE/CLAIM, such as shop/data", volume.Printable(*as))
		}
		req.Dataset, req.Warn = args[0], func(line string) { printWarnings(c, line) }
		volumes, err := client.OpenPassive(cfg, quiet.Logger())
		if err != nil {
			return err
		}
		v, err := volumes.Adopter.Adopt(c.Context(), req)
		if err != nil {
			return err
		}
		if req.DryRun {
			c.PrintErrln("dry run: nothing was changed")
		} else if *asPV || hasClaim {
			c.PrintErrln("adopted", v.ID)
			recovered, err := volumes.Finder.Recoverable(c.Context(), v.ID)
			if err != nil {
				return fmt.Errorf("%w; `tarn volumes --pv-yaml` prints the PersistentVolume", err)
			}
			if hasClaim {
				return printBoundVolumes(c, c.OutOrStdout(), cfg.DriverName, classes, *pvOnly, recovered)
			}
			return printPersistentVolume(c, cfg.DriverName, recovered, classes)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "volume: %s\nsize: %d\n", v.ID, v.CapacityBytes)
		return err
	}
	return c
}
