package daemon

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/protect/nodeloss"
)

// movePodsAfter is the variable with the chart's value of that name. The chart sets it in the pod that has the
// sidecars, and grants the rights for it.
const movePodsAfter = "MOVE_PODS_AFTER"

// watchNodes moves the pods of lost nodes, and reports the claims that wait there.
func (d *daemon) watchNodes(background context.Context) error {
	text := os.Getenv(movePodsAfter)
	if text == "" || d.cluster == nil {
		return nil
	}
	delay, err := time.ParseDuration(text)
	if err != nil || delay < 0 {
		return fmt.Errorf("%s is %q; it must be a duration such as 30s, or 0", movePodsAfter, text)
	}
	cfg := nodeloss.Config{API: d.cluster.client, Driver: d.cfg.DriverName, Delay: delay, CheckFit: func() error { return nil }, Events: d.cfg.Events, Log: d.log}
	if d.router == nil {
		cfg.Ask = d.volumes.Publisher().NodeAccess
	} else {
		cfg.Ask, cfg.CheckFit = router.Sources{Hosts: d.hosts}.NodeAccess, d.identity.Ready
	}
	mover, err := nodeloss.New(cfg)
	if err != nil {
		return err
	}
	d.mon.sources.WaitingClaims = mover.Waiting
	d.work.Go(func() error { return mover.Run(background) })
	return nil
}
