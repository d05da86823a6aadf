package ui

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

type machinesView struct {
	Hosts       []*dispatch.Host
	Machines    []authority.Row
	HasHostList bool
}

// loadMachines shows each of its two lists even if the other cannot be read.
func (s Site) loadMachines(ctx context.Context, p *page) error {
	data := machinesView{HasHostList: s.Machines != nil}
	fleet, err := s.openFleet(ctx, p, "tarn check")
	p.notice(err)
	if fleet != nil {
		data.Hosts = fleet.Hosts
	}
	if data.HasHostList {
		ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
		defer cancel()
		data.Machines, err = s.Machines(ctx)
		p.notice(err)
	}
	p.Data = data
	return nil
}
