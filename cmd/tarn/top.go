package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func topCommand() *cobra.Command {
	c := &cobra.Command{Use: "top", Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	var o topOptions
	c.Flags().DurationVar(&o.interval, "interval", 2*time.Second, help.Flag("interval"))
	c.Flags().Int64Var(&o.count, "count", 0, help.Flag("count"))
	c.Flags().StringVarP(&o.namespace, "namespace", "n", "", "show only the volumes of claims and pods in this namespace")
	c.Flags().StringVar(&o.sort, "sort", "bytes", help.Flag("sort/top"))
	config.AcceptForms(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := o.validate(); err != nil {
			return err
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		rates, err := client.OpenRates(c.Context(), cfg, quiet.Logger(), c.ErrOrStderr())
		if err != nil {
			return err
		}
		show := func(u report.Usage) error {
			return printAs(out, u, func(w io.Writer, u report.Usage) error { return printTop(w, u, pageColumns, len(u.Volumes)) })
		}
		switch isScreen := out.format == "" && isTerminal(os.Stdout) && os.Getenv("TERM") != "dumb"; {
		case isScreen && o.count != 1:
			show = topScreen{os.Stdout}.draw
		case !c.Flags().Changed("count"):
			o.count = 1
		}
		return o.run(c.Context(), rates, show)
	}
	return c
}

// topOptions holds the flags of `tarn top`.
type topOptions struct {
	interval        time.Duration
	count           int64
	namespace, sort string
}

// topOrders maps each value of --sort to the rate that it compares. Equal rates sort by claim.
var topOrders = map[string]func(report.Rates) float64{
	"bytes":      func(r report.Rates) float64 { return r.ReadBytes + r.WrittenBytes },
	"operations": func(r report.Rates) float64 { return r.Reads + r.Writes },
	"read":       func(r report.Rates) float64 { return r.ReadBytes },
	"written":    func(r report.Rates) float64 { return r.WrittenBytes },
	"claim":      func(report.Rates) float64 { return 0 },
}

var topSynonyms = map[string]string{"": "bytes", "ops": "operations", "iops": "operations", "write": "written", "owner": "claim", "name": "claim"}

// validate also replaces a synonym in o.sort.
func (o *topOptions) validate() error {
	word := cmp.Or(topSynonyms[input.Word(o.sort)], input.Word(o.sort))
	switch {
	case topOrders[word] == nil:
		return fault.New(fault.Invalid, "--sort is %q; it must be one of %s", o.sort, strings.Join(slices.Sorted(maps.Keys(topOrders)), ", "))
	case o.interval < 100*time.Millisecond || o.interval > time.Hour:
		return fault.New(fault.Invalid, "--interval is %s; it must be from 100ms to 1h", o.interval)
	case o.count < 0:
		return fault.New(fault.Invalid, "--count is %d; it must be a number of measurements, or 0 for no limit", o.count)
	}
	o.sort = word
	return nil
}

// run shows measurements until there are enough or ctx ends. It returns the last error of a pool.
func (o *topOptions) run(ctx context.Context, measure func(context.Context, time.Duration) (report.Usage, error), show func(report.Usage) error) error {
	var last error
	for n := int64(0); o.count == 0 || n < o.count; n++ {
		u, err := measure(ctx, o.interval)
		if err != nil {
			break // Ctrl-C is the normal way to stop
		}
		if errors.Is(last, meter.ErrListing) {
			last = nil // a slow start is no failure, and u.Err repeats it while it lasts
		}
		u.Volumes, last = o.selectVolumes(u.Volumes), cmp.Or(u.Err, last)
		if err := show(u); err != nil {
			return err
		}
	}
	return last
}

// selectVolumes filters and sorts a list in place. It omits volumes without counters, which include
// those that were deleted since the pool was listed.
func (o *topOptions) selectVolumes(list []report.VolumeUsage) []report.VolumeUsage {
	list = slices.DeleteFunc(list, func(v report.VolumeUsage) bool {
		return v.Totals == nil || o.namespace != "" && input.Word(o.namespace) != input.Word(v.Owner.Namespace)
	})
	rate := topOrders[o.sort]
	slices.SortFunc(list, func(a, b report.VolumeUsage) int {
		if order := cmp.Compare(rate(b.Rates), rate(a.Rates)); order != 0 {
			return order
		}
		return cmp.Or(cmp.Compare(a.Owner.String(), b.Owner.String()), cmp.Compare(a.ID, b.ID))
	})
	return list
}
