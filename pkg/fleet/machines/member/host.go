package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// enforceInterval is how often a host looks for publications of removed nodes. They also arrive with a pool.
const enforceInterval = 5 * time.Second

// Publisher is the part of the controller that locks out nodes.
type Publisher interface {
	UnpublishRemoved(context.Context) error
	CheckPublicationsKnown() error
}

// Host answers the holders of the CA on a storage host.
type Host struct {
	*Settings
	Publisher Publisher
	Keys      func() (machines.Secrets, error)
	Log       logrus.FieldLogger
}

// Handle registers the calls of holders.
func (h Host) Handle(s *link.Server) {
	machines.Deliver.Handle(s, h.receive)
	machines.ReadKeys.Handle(s, func(ctx context.Context, _ machines.None) (machines.Secrets, error) {
		if grpctls.Caller(ctx).Role != certs.Holder {
			return machines.Secrets{}, errors.New("only a holder of the CA may read the keys")
		}
		return h.Keys()
	})
}

func (h Host) receive(ctx context.Context, d machines.Delivery) (r machines.HostState, err error) {
	if err = h.Identity.Merge(d.Roster); err == nil && d.Enforce {
		err = errors.Join(h.Publisher.CheckPublicationsKnown(), h.Publisher.UnpublishRemoved(ctx))
	}
	if err := h.Apply(); err != nil {
		r.Refusal = err.Error()
	}
	r.Roster, r.Shared, r.Successors = h.Identity.Roster(), h.sharedCredentials(), h.Identity.successors()
	return r, err
}

func (h Host) sharedCredentials() (list []string) {
	for _, p := range h.Running.Pools {
		if p.CHAP != volume.CHAPDerived && h.Running.UsesCredentials() {
			list = append(list, fmt.Sprintf("has `chap: %s` for pool %s, so nodes lack passwords of their own: use `chap: derived`", p.CHAP, p.Name))
		}
	}
	if h.Running.Serves(volume.NVMe) && !h.Running.AuthenticatesNVMe() {
		list = append(list, "has `nvmeAuthentication: none`, so a node can connect under another node's name: use `required`, or iSCSI")
	}
	return list
}

// Run ends the publications of removed nodes until ctx ends.
func (h Host) Run(ctx context.Context) {
	var once op.LogOnce
	op.Every(ctx, enforceInterval, func() bool {
		if err := h.Publisher.UnpublishRemoved(ctx); once.IsNewError("unpublish", err) {
			h.Log.WithError(err).Error("cannot unpublish a volume from a removed node")
		}
		return true
	})
}
