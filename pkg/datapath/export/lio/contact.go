package lio

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var (
	_ export.EarlyRestorer = (*Exporter)(nil)
	_ export.SessionLister = (*Exporter)(nil)
)

// Contact implements export.Exporter.
func (e *Exporter) Contact(_ context.Context, v export.Volume, c export.Client) (map[string]string, error) {
	contact := volume.PublishContext{
		Protocol: volume.ISCSI, IQN: e.Name(v.UUID), LUN: volume.LUN, Serial: v.UUID,
		Initiator: e.naming.Initiator(c.Node.Name, c.Publication), CHAP: c.CHAP,
	}
	for _, portal := range v.Portals {
		contact.Portals = append(contact.Portals, portal.String())
	}
	return contact.Contact(), nil
}

// Admits implements export.Exporter.
func (e *Exporter) Admits(s export.Status, g export.Grant) bool {
	return slices.Contains(s.Clients, e.naming.Initiator(g.Node, g.Publication))
}

// Name implements export.Exporter. It returns the IQN of the volume's target.
func (e *Exporter) Name(uuid string) string { return e.naming.Target(uuid) }

// Run implements export.Exporter. The kernel serves the targets without help.
func (*Exporter) Run(context.Context) {}
