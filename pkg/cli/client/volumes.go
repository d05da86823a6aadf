package client

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
)

// queryInterval is how often `tarn top` in a router locates the pools.
const queryInterval = 10 * time.Second

// OpenInventory returns a function that lists the volumes of this storage host, or of all hosts of a
// router. On a host, it chroots like OpenPassive.
func OpenInventory(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (func(context.Context) ([]report.Entry, error), error) {
	if c.Mode == config.Router {
		set, err := openAndWarn(ctx, c, log, warnings) // the connections last until the command exits
		return view.NewReader(set).Inventory, err
	}
	volumes, err := OpenPassive(c, log)
	if err != nil {
		return nil, err
	}
	return volumes.Observer().Inventory, nil
}

// OpenRates is like OpenInventory for the I/O of the volumes. The function works until ctx ends.
func OpenRates(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (func(context.Context, time.Duration) (report.Usage, error), error) {
	if c.Mode != config.Router {
		source, err := OpenMeter(ctx, c, log)
		return func(ctx context.Context, interval time.Duration) (report.Usage, error) {
			usage, err := source.Rates(ctx, interval)
			if usage.Err != nil {
				usage.Err = cmp.Or(checkModule(), usage.Err)
			}
			return usage, err
		}, err
	}
	set, err := openAndWarn(ctx, c, log, warnings)
	if err != nil {
		return nil, err
	}
	// A subscription would make each drain wait for this command.
	go func() {
		for retry.Sleep(ctx, queryInterval) {
			set.Query(ctx)
		}
	}()
	return view.NewReader(set).Rates, nil
}
