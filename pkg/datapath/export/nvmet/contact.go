package nvmet

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Contact implements export.Exporter. It refuses a pool with passwords if the kernel cannot check them,
// unless the administrator has disabled authentication.
func (e *Exporter) Contact(ctx context.Context, v export.Volume, c export.Client) (map[string]string, error) {
	if err := e.Ready(ctx); err != nil {
		return nil, err
	}
	if e.cfg.WithoutAuthentication {
		c.CHAP = volume.CHAPNone
	}
	if c.CHAP != volume.CHAPNone {
		if err := e.begin(ctx).checkAuthentication(); err != nil {
			return nil, err
		}
	}
	s := e.subsystemOf(v.UUID, export.Grant{Node: c.Node.Name, Publication: c.Publication})
	contact := volume.PublishContext{Protocol: volume.NVMe, NQN: s.nqn, Serial: v.UUID, Initiator: s.hostNQN, CHAP: c.CHAP}
	for _, portal := range v.Portals {
		contact.Portals = append(contact.Portals, portal.String())
	}
	return contact.Contact(), nil
}

// Admits implements export.Exporter. The clients of an export are the names of its nodes.
func (e *Exporter) Admits(s export.Status, g export.Grant) bool {
	return slices.Contains(s.Clients, e.subsystemOf(s.UUID, g).node)
}

// Name implements export.Exporter. It returns the common prefix of the volume's subsystems.
func (e *Exporter) Name(uuid string) string { return e.cfg.Naming.Volume(uuid) }

// Run implements export.Exporter. The kernel serves the subsystems without help.
func (*Exporter) Run(context.Context) {}
