package router

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/offer"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// claimTimeout leaves most of a call's time for the creation.
const claimTimeout = 5 * time.Second

// Claims reads PersistentVolumeClaims, as kube.Cluster does.
type Claims interface {
	Claim(ctx context.Context, o volume.Owner) (kube.Claim, error)
}

// consumer locates the first pod of a new volume. The zero value means that there is no pod yet.
type consumer struct {
	// node is the name in a node ID. It is empty if err is set.
	node string
	err  error
}

// reach grades the way from the consumer to a pool. Lower is better.
type reach int

const (
	reachedLocally reach = iota
	// reachable is the grade of a pool that is neither preferred nor avoided.
	reachable
	// reachUnknown means that the host is local-only, and that the pod may start elsewhere.
	reachUnknown
)

// findConsumer reads the claim, if its node can affect the choice among the pools.
func (c *creation) findConsumer(ctx context.Context, pools []hosts.Pool) consumer {
	isLocalOnly := func(p hosts.Pool) bool { return c.router.space.of(p.Name).limits.LocalOnly }
	if !c.wantsLocalAccess() && !slices.ContainsFunc(pools, isLocalOnly) {
		return consumer{}
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	var node string
	claim, err := c.router.claims.Claim(ctx, record.OwnerOf(c.request.GetParameters()))
	if err == nil && claim.SelectedNode() != "" {
		node, err = volume.NodeName(claim.SelectedNode())
	}
	if err != nil {
		c.router.log.WithError(err).WithField("name", c.request.GetName()).Warn("cannot find the node of a new volume's pod")
	}
	return consumer{node, err}
}

// check returns an error if the host of a pool would refuse the consumer, or if a failure leaves that open.
func (c consumer) check(pool string, limits offer.Limits) error {
	switch {
	case !limits.LocalOnly:
	case c.err != nil:
		return fmt.Errorf("the host of pool %q is local-only, and the pod's node is unknown: %w", pool, c.err)
	case c.node != "" && !slices.Contains(limits.LocalNodes, c.node):
		return fmt.Errorf("the host of pool %q is local-only, and does not serve the pod's node %s", pool, c.node)
	}
	return nil
}

// wantsLocalAccess needs a demand with a selector. A volume for several nodes uses the network in spite of the parameter.
func (d demand) wantsLocalAccess() bool {
	return d.variants[0].Policy.LocalAccess && !slices.ContainsFunc(d.caps, func(c volume.Capability) bool { return c.Mode.MultiNode() })
}

func (d demand) reachOf(limits offer.Limits) reach {
	switch isNear := slices.Contains(limits.LocalNodes, d.consumer.node); {
	case isNear && d.wantsLocalAccess():
		return reachedLocally
	case !isNear && limits.LocalOnly:
		return reachUnknown
	}
	return reachable
}
