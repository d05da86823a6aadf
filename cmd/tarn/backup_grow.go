package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func backupGrowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:    "grow ID=BYTES...",
		Short:  "Grow restored volumes to their claims' sizes for the kubectl plugin",
		Hidden: true,
		Args:   cobra.MinimumNArgs(1),
	}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) (failures error) {
		requests, err := parseGrowRequests(args)
		if err != nil {
			return err
		}
		fleet, err := loadFleet(c, flags)
		if err != nil {
			return err
		}
		for _, req := range requests {
			grown, err := dispatch.Backups{Fleet: fleet}.Grow(c.Context(), req)
			if err != nil {
				failures = errors.Join(failures, fmt.Errorf("cannot grow volume %s: %w", volume.Printable(req.Volume), err))
			}
			if grown.SizeBytes > 0 {
				c.PrintErrf("grew volume %s to its claim's size of %s\n", req.Volume, volume.Size(grown.SizeBytes).Rounded())
			}
			if grown.NeedsRestart {
				printWarnings(c, "a node already has volume "+req.Volume+": stop and start its workload, so that its filesystem grows too")
			}
		}
		return failures
	}
	return c
}

func parseGrowRequests(args []string) (list []restore.GrowRequest, _ error) {
	for _, arg := range args {
		id, size, _ := strings.Cut(arg, "=")
		bytes, err := strconv.ParseInt(size, 10, 64)
		if err != nil || bytes <= 0 {
			return nil, fmt.Errorf("the argument is %q; it must be ID=BYTES", volume.Printable(arg))
		}
		list = append(list, restore.GrowRequest{Volume: id, SizeBytes: bytes})
	}
	return list, nil
}
