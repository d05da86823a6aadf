package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/placement"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// creation is one call of CreateVolume.
type creation struct {
	router  *Router
	request *csi.CreateVolumeRequest
	demand
	// source is the pool of the content source. It is empty if there is no source, or if its ID is malformed.
	source string
	// earlier is the volume or backup of a rebind, or nil.
	earlier  *reassign.Candidate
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
	order, err := driver.OrderOf(ctx)
	c.hasSource, c.earlier = from != nil, order.Take
	switch {
	case err != nil:
	case c.earlier != nil && c.earlier.Dataset != "":
		err = c.inEarlierPool(ctx)
	case c.pool != "":
		err = c.inNamedPool(ctx)
	default:
		err = r.locks.Do(volume.NameComponent(req.GetName()), func() error { return c.inSelectedPool(ctx) })
	}
	return c.response, err
}

func (c *creation) inNamedPool(ctx context.Context) error {
	p, err := c.router.hosts.Locate(c.pool)
	if err != nil {
		return err
	}
	return c.sendUnless(ctx, p, cmp.Or(c.checkSource(p), c.checkSettings(p)), 0)
}

// inEarlierPool needs no placement, because each retry finds the volume again.
func (c *creation) inEarlierPool(ctx context.Context) error {
	p, err := c.router.hosts.Locate(c.earlier.ID().Pool)
	if err != nil {
		return err
	}
	p.Cordoned = false // the volume is not new
	refusal := c.checkSettings(p)
	if refusal != nil {
		refusal = fmt.Errorf("the claim has the earlier volume %s, but %w: run the pod in that zone, by annotating the claim with volume.kubernetes.io/selected-node=NODE for a node there, or %s", c.earlier.Volume, refusal, reassign.AskForEmpty)
	}
	return c.sendUnless(ctx, p, refusal, 0)
}

// sendUnless returns the refusal, if any, or else calls send. It ignores the refusal for a volume that an
// earlier call has begun, because the provisioner would forget that volume.
func (c *creation) sendUnless(ctx context.Context, p hosts.Pool, refusal error, spareBytes int64) error {
	if refusal != nil {
		switch isAbsent, err := c.router.IsAbsent(ctx, p.Name, c.request.GetName()); {
		case err != nil:
			return err
		case isAbsent:
			return refusal
		}
	}
	return c.send(ctx, p, spareBytes)
}

// IsAbsent reports whether a pool has neither the named volume nor an unfinished creation of it. Its errors are not final.
func (r *Router) IsAbsent(ctx context.Context, pool, name string) (bool, error) {
	err := driver.FindSettled(ctx, route{r.hosts, pool}.controller(), volume.ID{Pool: pool, Component: volume.NameComponent(name)})
	switch code := status.Code(err); {
	case code == codes.NotFound, fault.Kind(err) == fault.NotFound:
		return true, nil
	case code == codes.Aborted:
		return false, nil
	}
	return false, fault.Pending(err)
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
		return fault.New(fault.Precondition, "parameter poolSelector needs the Kubernetes API, where the router records its choice: use the parameter pool")
	}
	list, refusal := c.choices(ctx)
	bytes := c.request.GetCapacityRange().GetRequiredBytes()
	if c.earlier != nil {
		bytes = max(bytes, c.earlier.SizeBytes)
	}
	names := rank(list, bytes, c.source, zonesOf(c.request.GetAccessibilityRequirements().GetPreferred()))
	return placement.Place(ctx, c.router.placements, placement.Request{
		Name: c.request.GetName(), Candidates: names, Refusal: refusal,
		Send: func(pool string, isListedAgain bool) (bool, error) {
			p, err := c.router.hosts.Locate(pool)
			if errors.Is(err, fault.NotFound) {
				err = fault.New(fault.Precondition, "an earlier request went to pool %q, which is retired: recreate the claim", pool)
			}
			if err != nil {
				return false, err
			}
			var spareBytes int64
			if isListedAgain {
				spareBytes = list[slices.IndexFunc(list, func(other candidate) bool { return other.Name == pool })].neededBytes(bytes)
			}
			if err = c.sendUnless(ctx, p, c.checkSettings(p), spareBytes); errors.Is(err, room.ErrSpared) {
				return false, placement.ErrDeferred
			}
			return !errors.Is(err, hosts.ErrNotSent), err
		},
	})
}

// choices returns the pools to try, or the reason why no pool fits.
func (c *creation) choices(ctx context.Context) (_ []candidate, err error) {
	pools := c.router.matching(c.demand)
	if c.source != "" && len(pools) > 0 {
		if pools, err = c.nearSource(pools); err != nil {
			return nil, err
		}
	}
	c.consumer = c.findConsumer(ctx, pools)
	return c.router.candidates(c.demand, pools)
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

func (c *creation) send(ctx context.Context, p hosts.Pool, spareBytes int64) (err error) {
	request := proto.CloneOf(c.request)
	request.Parameters = c.parametersFor(p.Name)
	c.response, err = driver.CreateBesideTrash(ctx, csi.NewControllerClient(p.Host), request, spareBytes)
	if v := c.response.GetVolume(); v != nil && p.Zone != "" {
		v.AccessibleTopology = []*csi.Topology{{Segments: map[string]string{volume.ZoneKey: p.Zone}}}
	}
	return err
}
