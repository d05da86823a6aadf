package router

import (
	"context"
	"errors"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// route is a connection to the host of a pool. It locates the pool for each call, and never repeats a
// call elsewhere.
type route struct {
	hosts *hosts.Set
	// pool is empty for a malformed ID.
	pool string
}

func (r *Router) byVolume(id string) route {
	parsed, err := volume.ParseID(id)
	return r.routeTo(parsed.Pool, err)
}

func (r *Router) bySnapshot(id string) route {
	parsed, err := volume.ParseSnapshotID(id)
	return r.routeTo(parsed.Volume.Pool, err)
}

func (r *Router) byGroup(id string) route {
	parsed, err := volume.ParseGroupID(id)
	return r.routeTo(parsed.Pool, err)
}

func (r *Router) routeTo(pool string, malformed error) route {
	if malformed != nil {
		pool = ""
	}
	return route{r.hosts, pool}
}

func (to route) controller() csi.ControllerClient { return csi.NewControllerClient(to) }

func (to route) groups() csi.GroupControllerClient { return csi.NewGroupControllerClient(to) }

// locate returns the pool. For a malformed ID it returns any located pool: each host gives the same
// answer, and changes nothing.
func (to route) locate() (hosts.Pool, error) {
	if to.pool != "" {
		return to.hosts.Locate(to.pool)
	}
	pools := to.hosts.Pools()
	p := pools[max(0, slices.IndexFunc(pools, func(p hosts.Pool) bool { return p.Err == nil }))]
	return p, p.Err
}

func (to route) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	p, err := to.locate()
	if err != nil {
		return err
	}
	return p.Host.Invoke(ctx, method, request, reply, options...)
}

func (route) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// okIfRetired converts the error of a retired pool to an empty response. A host's own errors have no fault kind.
func okIfRetired[Response any](response *Response, err error) (*Response, error) {
	if fault.Kind(err) == fault.NotFound {
		return new(Response), nil
	}
	return response, err
}
