package router

import (
	"context"
	"maps"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// knowsLocalAccess is false for a host of version 0.4.0, which refuses the parameter.
func knowsLocalAccess(limits offer.Limits) bool { return limits.LocalNodes != nil }

// withoutLocalAccess returns a copy that lacks each spelling of the parameter.
func withoutLocalAccess(parameters map[string]string) map[string]string {
	rest := maps.Clone(parameters)
	maps.DeleteFunc(rest, func(key, _ string) bool {
		return input.Key(key, []string{class.ParamLocalAccess}) == class.ParamLocalAccess
	})
	return rest
}

// adaptToHost removes localAccess from a request for an older host. Its errors are not final.
func (r *Router) adaptToHost(ctx context.Context, p hosts.Pool, request *csi.CreateVolumeRequest) error {
	_, isSet := class.PolicyChangeOf(request.GetParameters(), request.GetMutableParameters())[class.ParamLocalAccess]
	if !isSet || knowsLocalAccess(r.space.of(p.Name).limits) {
		return nil
	}
	// The last reading can have failed, or predate an upgrade. The volume would then lose the parameter for no reason.
	_, limits, err := driver.ReadOffer(ctx, csi.NewControllerClient(p.Host), p.Name, p.Zone)
	if err != nil {
		return fault.New(fault.Unavailable, "cannot check the host of pool %q for local access: %s", p.Name, status.Convert(err).Message())
	}
	if !knowsLocalAccess(limits) {
		request.Parameters, request.MutableParameters = withoutLocalAccess(request.GetParameters()), withoutLocalAccess(request.GetMutableParameters())
	}
	return nil
}
