package csi

import (
	"context"
	"encoding/json"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	v0 "github.com/tarn-csi/tarn/pkg/csi/v0"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// orderKey is the gRPC metadata with a reassign.Order.
const orderKey = "tarn-order-bin"

// Rebinding puts a Binder between the sidecars and a controller or a router.
type Rebinding struct {
	v0.Controller
	Binder *rebind.Binder
}

// CreateVolume adds the decision of the Binder to the call.
func (s Rebinding) CreateVolume(ctx context.Context, req *csi.CreateVolumeRequest) (response *csi.CreateVolumeResponse, err error) {
	request, err := createRequest(req)
	if err != nil {
		return nil, err
	}
	request.Parameters = s.Binder.Parameters(ctx, request)
	err = s.Binder.Create(ctx, request, func(order reassign.Order, mutable map[string]string) error {
		ctx, err := withOrder(ctx, order)
		if err == nil {
			req := proto.CloneOf(req)
			req.Parameters, req.MutableParameters = request.Parameters, mutable
			response, err = s.Controller.CreateVolume(ctx, req)
		}
		return err
	})
	return response, err
}

// DeleteVolume adds the cluster to the call.
func (s Rebinding) DeleteVolume(ctx context.Context, req *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	ctx, err := withOrder(ctx, s.Binder.PlainOrder(ctx))
	if err != nil {
		return nil, err
	}
	return s.Controller.DeleteVolume(ctx, req)
}

// ControllerPublishVolume adds the cluster and the claim to the call.
func (s Rebinding) ControllerPublishVolume(ctx context.Context, req *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	ctx, err := withOrder(ctx, s.Binder.PublishOrder(ctx, req.GetVolumeId()))
	if err != nil {
		return nil, err
	}
	return s.Controller.ControllerPublishVolume(ctx, req)
}

// withOrder uses the outgoing metadata, so that a router passes the order on.
func withOrder(ctx context.Context, order reassign.Order) (context.Context, error) {
	text, err := json.Marshal(order)
	return metadata.AppendToOutgoingContext(ctx, orderKey, string(text)), err
}

// OrderOf returns the order from this process or from a router, or the zero value.
func OrderOf(ctx context.Context) (order reassign.Order, err error) {
	own, _ := metadata.FromOutgoingContext(ctx)
	if values := append(own.Get(orderKey), metadata.ValueFromIncomingContext(ctx, orderKey)...); len(values) > 0 {
		if err := json.Unmarshal([]byte(values[0]), &order); err != nil {
			return order, fault.New(fault.Invalid, "the metadata %s is invalid: %w", orderKey, err)
		}
	}
	return order, nil
}

// create carries out the order of a call.
func (s *Controller) create(ctx context.Context, req provision.CreateRequest) (volume.Volume, error) {
	switch order, err := OrderOf(ctx); {
	case err != nil:
		return volume.Volume{}, err
	case s.Source != nil:
		return s.Source.Create(ctx, req, order)
	default:
		return s.Volumes.Registry().Create(ctx, req, order)
	}
}
