// Package router implements the CSI controller of a driver with several storage hosts. It forwards each call
// to the host of its pool. It stores nothing about volumes, so several routers can run at once.
package router

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/placement"
)

// Router serves the Controller and GroupController services.
type Router struct {
	csi.UnimplementedControllerServer
	csi.UnimplementedGroupControllerServer

	hosts *hosts.Set
	// placements and claims are nil outside Kubernetes.
	placements placement.Store
	claims     Claims
	log        logrus.FieldLogger
	locks      placement.Locks
	space      *space
	isStarted  atomic.Bool
}

// New returns a router. Without placements and claims, it refuses the parameter poolSelector.
func New(set *hosts.Set, placements placement.Store, claims Claims, log logrus.FieldLogger) *Router {
	return &Router{hosts: set, placements: placements, claims: claims, log: log, space: &space{hosts: set}}
}

// Run follows the hosts and their free space until ctx ends.
func (r *Router) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { r.hosts.Follow(ctx) })
	select {
	case <-r.hosts.Started():
		r.space.run(ctx, func() { r.isStarted.Store(true) })
	case <-ctx.Done():
	}
}

// Ready returns an error until each host has answered or failed once. No host needs to be up.
func (r *Router) Ready() error {
	if !r.isStarted.Load() {
		return fault.New(fault.Unavailable, "the router is contacting the storage hosts")
	}
	return nil
}

// ControllerGetCapabilities needs no host, because the sidecars read the capabilities only once.
func (r *Router) ControllerGetCapabilities(ctx context.Context, req *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	return new(driver.Controller).ControllerGetCapabilities(ctx, req)
}

// GroupControllerGetCapabilities needs no host either.
func (r *Router) GroupControllerGetCapabilities(ctx context.Context, req *csi.GroupControllerGetCapabilitiesRequest) (*csi.GroupControllerGetCapabilitiesResponse, error) {
	return new(driver.GroupController).GroupControllerGetCapabilities(ctx, req)
}
