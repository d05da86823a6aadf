package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func snapshotsCommand() *cobra.Command {
	c := &cobra.Command{Use: "snapshots [VOLUME]", Args: cobra.MaximumNArgs(1)}
	c.AddCommand(snapshotsCreateCommand())
	flags := config.Bind(c.Flags())
	out := bindOutput(c, formatWide)
	namespace := c.Flags().StringP("namespace", "n", "", "list only the snapshots of claims in this namespace")
	sortBy := c.Flags().String("sort", "volume", help.Flag("sort/snapshots"))
	c.RunE = func(c *cobra.Command, args []string) error {
		order := snapshotOrders[input.Word(*sortBy)]
		if order == nil {
			return fault.New(fault.Invalid, "--sort is %q; it must be one of %s", *sortBy, strings.Join(slices.Sorted(maps.Keys(snapshotOrders)), ", "))
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		pools, err := openPoolReader(c, cfg)
		if err != nil {
			return err
		}
		all, unread := pools.Snapshots(c.Context())
		list, message := all, "no snapshots"
		if len(args) > 0 {
			name := strings.TrimSpace(args[0])
			id, err := pools.FindVolume(c.Context(), name)
			if list = snapshotsOf(all, name, id); len(list) == 0 && err != nil {
				return err
			}
			message += " of " + name
		}
		if *namespace != "" {
			list = slices.DeleteFunc(list, func(e report.SnapshotEntry) bool { return input.Word(e.Owner.Namespace) != input.Word(*namespace) })
			message += " in namespace " + *namespace
		}
		slices.SortStableFunc(list, order)
		return errors.Join(printList(out, list, unread, message, func(w io.Writer, list []report.SnapshotEntry) error {
			return printSnapshots(w, list, time.Now(), out.format == formatWide)
		}), unread)
	}
	return c
}

var snapshotOrders = map[string]func(a, b report.SnapshotEntry) int{
	"volume": func(a, b report.SnapshotEntry) int { return cmp.Compare(a.Volume, b.Volume) },
	"claim":  func(a, b report.SnapshotEntry) int { return cmp.Compare(a.Owner.String(), b.Owner.String()) },
	"age":    func(a, b report.SnapshotEntry) int { return a.Created.Compare(b.Created) },
	"used":   func(a, b report.SnapshotEntry) int { return cmp.Compare(b.UsedBytes, a.UsedBytes) },
	"data":   func(a, b report.SnapshotEntry) int { return cmp.Compare(b.DataBytes, a.DataBytes) },
}

// snapshotsOf selects the snapshots of the live volume with the given ID, and those of every other
// volume to which name refers.
func snapshotsOf(all []report.SnapshotEntry, name, id string) []report.SnapshotEntry {
	return slices.DeleteFunc(all, func(e report.SnapshotEntry) bool {
		dataset, _, _ := zfs.CutSnapshot(e.Dataset)
		return (e.Volume != id || e.VolumeDeleted) && !record.RefersTo(name, e.Volume, "", dataset, e.Owner)
	})
}

// printSnapshots writes the table of `tarn snapshots`.
func printSnapshots(w io.Writer, list []report.SnapshotEntry, now time.Time, wide bool) error {
	rows := [][]string{{"CLAIM", "VOLUME", "SNAPSHOT", "KIND", "AGE", "USED", "DATA", "CLONES"}}
	if wide {
		rows[0] = append(rows[0], "HOLDS", "GROUP", "CREATED", "DATASET")
	}
	for _, e := range list {
		row := []string{e.Owner.String(), e.Volume, e.Label(), e.Kind, formatSnapshotAge(now.Sub(e.Created)),
			volume.Size(e.UsedBytes).Rounded(), volume.Size(e.DataBytes).Rounded(), fmt.Sprint(len(e.Clones))}
		if e.VolumeDeleted {
			row[0] = strings.TrimSpace(row[0] + " (deleted)")
		}
		if wide {
			row = append(row[:len(row)-1], strings.Join(e.Clones, ","), fmt.Sprint(e.Holds), e.Group, printTime(e.Created), e.Dataset)
		}
		rows = append(rows, row)
	}
	if wide {
		return printRows(w, rows)
	}
	// The snapshot's name is shortened last, because `tarn rollback` needs it.
	return printNarrowed(w, rows, narrowing{"VOLUME", 14, false}, narrowing{"CLAIM", 20, true}, narrowing{"VOLUME", 10, false}, narrowing{"SNAPSHOT", 20, true})
}

// formatSnapshotAge rounds down to the largest unit of which the age has at least two.
func formatSnapshotAge(age time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case age >= 2*day:
		return fmt.Sprintf("%dd", age/day)
	case age >= 2*time.Hour:
		return fmt.Sprintf("%dh", age/time.Hour)
	case age >= 2*time.Minute:
		return fmt.Sprintf("%dm", age/time.Minute)
	}
	return fmt.Sprintf("%ds", max(age, 0)/time.Second)
}
