package iscsi

import (
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Names derives the iSCSI names that one node of a driver instance uses.
type Names struct {
	Scheme volume.IQNScheme
	// Node is the name in the node ID.
	Node string
}

// Parse returns the target in a publish context. It returns fault.Precondition if the target
// admits another initiator than this node's.
func (n Names) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	c, err := volume.ParsePublishContext(publishContext)
	if err != nil {
		return attach.Target{}, "", err
	}
	if own := n.Scheme.Initiator(n.Node, c.Publication); c.Initiator != own {
		return attach.Target{}, "", fault.New(fault.Precondition,
			"the target allows initiator %s, but this node's initiator is %s: set the same --instance and IQN prefix on the controller and on the node",
			c.Initiator, own)
	}
	return attach.Target{IQN: c.IQN, Portals: c.Portals, LUN: c.LUN, Serial: c.Serial, Initiator: c.Initiator, Publication: c.Publication, Multipath: c.Multipath}, c.CHAP, nil
}

// Target returns a target without portals. Its Serial and Initiator are set only if the IQN
// belongs to this driver instance.
func (n Names) Target(iqn string, lun int) attach.Target {
	t := attach.Target{IQN: iqn, LUN: lun}
	if uuid, ours := n.Scheme.UUID(iqn); ours {
		t.Serial, t.Initiator = uuid, n.Scheme.Initiator(n.Node, 0)
	}
	return t
}

// withInitiator returns the target with the publication of a session's initiator, if that is one of this node's names.
func (n Names) withInitiator(t attach.Target, initiator string) attach.Target {
	if id, isOurs := n.Scheme.PublicationOf(initiator, n.Node); isOurs && t.Serial != "" {
		t.Initiator, t.Publication = initiator, id
	}
	return t
}

// interfaceInitiator returns the initiator in the interface record through which a target logs in. All publications
// share one such record, and each node record has the name of its own publication.
func (n Names) interfaceInitiator(t attach.Target) string {
	if t.Publication == 0 {
		return t.Initiator
	}
	return n.Scheme.Initiator(n.Node, 0)
}

// Parse implements attach.Attacher.
func (a *Attacher) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	return a.cfg.Names.Parse(publishContext)
}
