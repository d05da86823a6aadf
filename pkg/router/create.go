package router

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
	"github.com/tarn-csi/tarn/pkg/router/placement"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// creation is one call of CreateVolume.
type creation struct {
	router  *Router
	request *csi.CreateVolumeRequest
	demand
	// source is the pool of the content source. It is empty if there is no source, or if its ID is malformed.
	source   string
	response *csi.CreateVolumeResponse
}

// CreateVolume chooses a pool, unless the request names one, and calls its host.
func (r *Router) CreateVolume(ctx context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if req.GetName() == "" {
		return nil, fault.New(fault.Invalid, "name is missing")
	}
	caps, err := driver.Capabilities(req.GetVolumeCapabilities())
	if err != nil {
		return nil, err
	}
	from := req.GetVolumeContentSource()
	c := &creation{router: r, request: req, source: cmp.Or(r.bySnapshot(from.GetSnapshot().GetSnapshotId()).pool, r.byVolume(from.GetVolume().GetVolumeId()).pool)}
	if c.demand, err = r.parseDemand(req.GetParameters(), req.GetMutableParameters(), caps, req.GetAccessibilityRequirements().GetRequisite()...); err != nil {
		return nil, err
	}
	if c.pool != "" {
		err = c.inNamedPool(ctx)
	} else {
		err = r.locks.Do(volume.NameComponent(req.GetName()), func() error { return c.inSelectedPool(ctx) })
	}
	return c.response, err
}

func (c *creation) inNamedPool(ctx context.Context) error {
	p, err := c.router.hosts.Locate(c.pool)
	if err != nil {
		return err
	}
	if refusal := cmp.Or(c.checkSource(p), c.checkSettings(p)); refusal != nil {
		// A retry must still return the volume of an earlier call.
		id := volume.ID{Pool: p.Name, Component: volume.NameComponent(c.request.GetName())}
		_, err := csi.NewControllerClient(p.Host).ControllerGetVolume(ctx, &csi.ControllerGetVolumeRequest{VolumeId: id.String()})
		if status.Code(err) == codes.NotFound {
			return refusal
		}
		if err != nil {
			return fault.Pending(err)
		}
	}
	return c.send(ctx, p)
}

// checkSource returns an error unless the content source, if any, is on the host of a located pool.
func (c *creation) checkSource(p hosts.Pool) error {
	if c.source == "" {
		return nil
	}
	source, err := c.router.hosts.Locate(c.source)
	if err == nil && !source.Host.Is(p.Host) {
		return otherHostError(source)
	}
	return err
}

func otherHostError(source hosts.Pool) error {
	return fault.New(fault.Invalid, "the class asks for another host, but a clone or a restore must stay on host %s with its source: use a class that allows pool %q", source.Host.Name, source.Name)
}

func (c *creation) inSelectedPool(ctx context.Context) error {
	if c.router.placements == nil {
		return fault.New(fault.Precondition, "parameter poolSelector needs the Kubernetes API, where the router records its choice: use the parameter pool, or set --kubeconfig")
	}
	names, refusal := c.choices()
	return placement.Place(ctx, c.router.placements, placement.Request{
		Name: c.request.GetName(), Candidates: names, Refusal: refusal,
		Send: func(pool string) (bool, error) {
			p, err := c.router.hosts.Locate(pool)
			if errors.Is(err, fault.NotFound) {
				err = fault.New(fault.Precondition, "an earlier request went to pool %q, which is retired: recreate the claim", pool)
			}
			if err != nil {
				return false, err
			}
			err = c.send(ctx, p)
			return !errors.Is(err, hosts.ErrNotSent), err
		},
	})
}

// choices returns the pools to try, best first, or the reason why no pool fits.
func (c *creation) choices() (names []string, err error) {
	pools := c.router.matching(c.demand)
	if c.source != "" && len(pools) > 0 {
		if pools, err = c.nearSource(pools); err != nil {
			return nil, err
		}
	}
	list, err := c.router.candidates(c.demand, pools)
	names = rank(list, c.request.GetCapacityRange().GetRequiredBytes(), zonesOf(c.request.GetAccessibilityRequirements().GetPreferred()))
	if i := slices.Index(names, c.source); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	return names, err
}

// nearSource returns those of the pools in which the source can be cloned.
func (c *creation) nearSource(pools []hosts.Pool) ([]hosts.Pool, error) {
	source, err := c.router.hosts.Locate(c.source)
	if err != nil {
		return nil, err
	}
	isFar := func(p hosts.Pool) bool {
		if p.Err != nil {
			return !slices.Contains(p.Hosts, source.Host.Server)
		}
		return !p.Host.Is(source.Host)
	}
	if pools = slices.DeleteFunc(pools, isFar); len(pools) == 0 {
		return nil, otherHostError(source)
	}
	// A linked clone needs the source's pool. If the selector excludes that pool, the host explains this.
	if !c.variants[0].Params.Full && c.selector.Matches(source.Labels) {
		return []hosts.Pool{source}, nil
	}
	return pools, nil
}

func (c *creation) send(ctx context.Context, p hosts.Pool) (err error) {
	request := proto.CloneOf(c.request)
	request.Parameters = c.parametersFor(p.Name)
	c.response, err = csi.NewControllerClient(p.Host).CreateVolume(ctx, request)
	if v := c.response.GetVolume(); v != nil && p.Zone != "" {
		v.AccessibleTopology = []*csi.Topology{{Segments: map[string]string{volume.ZoneKey: p.Zone}}}
	}
	return err
}
