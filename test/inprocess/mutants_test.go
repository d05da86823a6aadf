package inprocess

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/csi"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
)

// mutant is the driver with one part that is broken.
type mutant struct {
	// name describes the fault, and caught names the check that must detect it.
	name, caught string
	use          use
	change       func(*Parts)
}

var mutants = slices.Concat(storageMutants, nodeMutants, []mutant{
	{"the limit of a size is dropped", "size/limit-alone-is-kept", overNFS,
		editRequests(func(r *csiv0.CreateVolumeRequest) {
			if r.CapacityRange != nil {
				r.CapacityRange.LimitBytes = 0
			}
		})},
	{"a size that is asked for is dropped", "create/repeat-with-a-larger-size-already-exists", overNFS,
		editRequests(func(r *csiv0.CreateVolumeRequest) { r.CapacityRange = nil })},
	{"unknown parameters are dropped", "create/unknown-parameter-is-refused", overNFS,
		editRequests(func(r *csiv0.CreateVolumeRequest) {
			r.Parameters = map[string]string{"protocol": r.Parameters["protocol"]}
		})},
	{"only the first capability is read", "create/unsupported-among-supported-is-refused", asExt4,
		editRequests(func(r *csiv0.CreateVolumeRequest) {
			if len(r.VolumeCapabilities) > 1 {
				r.VolumeCapabilities = r.VolumeCapabilities[:1]
			}
		})},
	{"max_entries is not kept", "list/never-more-than-max-entries", overNFS,
		editRequests(func(r *csiv0.ListVolumesRequest) { r.MaxEntries = 0 })},
	{"a bad token lists from the start", "list/bad-token-is-aborted", overNFS,
		editRequests(func(r *csiv0.ListVolumesRequest) { r.StartingToken = "" })},
	{"readonly is not passed to the node", "lifecycle/readonly-publish-takes-no-write", overNFS,
		editRequests(func(r *csiv0.NodePublishVolumeRequest) { r.Readonly = false })},
	{"an unknown volume is an internal error", "publish/unknown-volume-is-not-found", asExt4,
		recodes(codes.NotFound, codes.Internal)},
	{"errors have no message", "wire/every-error-has-a-message", overNFS,
		editErrors(func(s *status.Status) error { return status.Error(s.Code(), "") })},
	{"errors have details", "wire/no-error-has-details", overNFS,
		editErrors(func(s *status.Status) error {
			with, err := s.WithDetails(&csiv0.ProbeRequest{})
			return errors.Join(err, with.Err())
		})},
	{"a secret is among the attributes", "wire/no-answer-holds-a-secret", asExt4,
		before(func(ctx context.Context, req proto.Message, next next) (proto.Message, error) {
			resp, err := next(ctx, req)
			if r, ok := req.(*csiv0.CreateVolumeRequest); ok && err == nil {
				v := resp.(*csiv0.CreateVolumeResponse).GetVolume()
				maps.Copy(v.Attributes, r.GetControllerCreateSecrets())
			}
			return resp, err
		})},
})

// next calls the wrapped handler.
type next func(ctx context.Context, req proto.Message) (proto.Message, error)

// before installs an interceptor in front of the services.
func before(do func(ctx context.Context, req proto.Message, next next) (proto.Message, error)) func(*Parts) {
	return func(p *Parts) {
		p.Before = append(p.Before, func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			return do(ctx, req.(proto.Message), func(ctx context.Context, req proto.Message) (proto.Message, error) {
				resp, err := handler(ctx, req)
				if err != nil {
					return nil, err
				}
				return resp.(proto.Message), nil
			})
		})
	}
}

// editRequests changes requests of one type.
func editRequests[R proto.Message](edit func(R)) func(*Parts) {
	return before(func(ctx context.Context, req proto.Message, next next) (proto.Message, error) {
		if r, ok := req.(R); ok {
			edit(r)
		}
		return next(ctx, req)
	})
}

// editErrors changes every error.
func editErrors(edit func(*status.Status) error) func(*Parts) {
	return before(func(ctx context.Context, req proto.Message, next next) (proto.Message, error) {
		resp, err := next(ctx, req)
		if err != nil {
			return nil, edit(status.Convert(err))
		}
		return resp, nil
	})
}

// unpublishesBefore unpublishes a volume from everywhere before some requests.
func unpublishesBefore(volumeOf func(proto.Message) string) func(*Parts) {
	return func(p *Parts) {
		register := p.Register
		var volumes *controller.Service
		p.Register = func(s *grpc.Server, i *csi.Identity, c *csi.Controller, n *csi.Node) {
			volumes = c.Volumes
			register(s, i, c, n)
		}
		before(func(ctx context.Context, req proto.Message, next next) (proto.Message, error) {
			if id := volumeOf(req); id != "" {
				_ = volumes.Unpublish(ctx, id, "") // the mutant ignores failures
			}
			return next(ctx, req)
		})(p)
	}
}

func recodes(from, to codes.Code) func(*Parts) {
	return editErrors(func(s *status.Status) error {
		if s.Code() == from {
			return status.Error(to, s.Message())
		}
		return s.Err()
	})
}

// Each mutant fails its named check, which passes on the unmodified driver.
func TestMutants(t *testing.T) {
	for _, m := range mutants {
		t.Run(strings.ReplaceAll(m.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			d := Start(t, m.change)
			o := d.options(m.use)
			o.Only = regexp.MustCompile("^" + m.caught + "$|^wire/|^cleanup/")
			if strings.HasPrefix(m.caught, "wire/") || strings.HasPrefix(m.caught, "cleanup/") {
				o.Only = regexp.MustCompile("^wire/|^cleanup/|^create/|^publish/")
			}
			sanityv0.MustFail(t, o, m.caught)
		})
	}
}
