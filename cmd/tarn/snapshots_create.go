package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
)

func snapshotsCreateCommand() *cobra.Command {
	c := &cobra.Command{Use: "create [VOLUME...]", Args: cobra.ArbitraryArgs}
	flags, out := config.Bind(c.Flags()), bindOutput(c)
	namespace := c.Flags().StringP("namespace", "n", "", "select the claims of this namespace")
	name := c.Flags().String("name", "", help.Flag("name/snapshot"))
	keep := c.Flags().String("keep", "", help.Flag("keep/snapshot"))
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 && input.Word(*namespace) == "" {
			return errors.New("nothing is selected: name the volumes, or pass --namespace")
		}
		req := trash.ManualRequest{Volumes: args, Name: "manual." + time.Now().UTC().Format(time.RFC3339), Keep: 7 * 24 * time.Hour}
		if c.Flags().Changed("name") {
			req.Name = strings.TrimSpace(*name)
		}
		if c.Flags().Changed("keep") {
			var isValid bool
			// The minimum catches 30 meant as days, and 6m meant as months.
			if req.Keep, isValid = input.Duration(*keep); !isValid || req.Keep < time.Hour {
				return fmt.Errorf("--keep is %q; it must be an hour or more, such as 12h or 30d", *keep)
			}
		}
		fleet, err := loadFleet(c, flags)
		if err != nil {
			return err
		}
		taken, err := fleet.TakeSnapshots(c.Context(), req, input.Word(*namespace))
		if len(taken) == 0 {
			return err
		}
		return errors.Join(printAs(out, taken, printTaken), err)
	}
	return c
}

// printTaken writes the table of `tarn snapshots create`.
func printTaken(w io.Writer, list []trash.Taken) error {
	rows := [][]string{{"CLAIM", "VOLUME", "SNAPSHOT", "EXPIRES"}}
	for _, t := range list {
		rows = append(rows, []string{t.Owner.String(), t.Volume, t.Name, printTime(t.Expires)})
	}
	return printRows(w, rows)
}
