package csi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A router extends three calls with gRPC metadata.
const (
	// zoneKey has the pool's zone in GetCapacity. The host then adds the trailer limitsKey.
	zoneKey, limitsKey = "tarn-zone", "tarn-limits-bin"
	// spareKey has the bytes that CreateVolume needs beside the trash. The trailer sparedKey marks a refusal.
	spareKey, sparedKey = "tarn-spare", "tarn-spared"
	// settledKey makes ControllerGetVolume fail while the volume can still appear.
	settledKey = "tarn-settled"
)

// ReadOffer returns the capacity of a pool and its limits. The host records the zone, which can be empty.
func ReadOffer(ctx context.Context, host csi.ControllerClient, pool, zone string) (freeBytes int64, limits offer.Limits, err error) {
	var trailer metadata.MD
	request := &csi.GetCapacityRequest{Parameters: map[string]string{class.ParamPool: pool}}
	answer, err := host.GetCapacity(metadata.AppendToOutgoingContext(ctx, zoneKey, zone), request, grpc.Trailer(&trailer))
	if values := trailer.Get(limitsKey); err == nil && len(values) > 0 {
		err = json.Unmarshal([]byte(values[0]), &limits)
	}
	return answer.GetAvailableCapacity(), limits, err
}

// addOffer implements the host's part of ReadOffer.
func (s *Controller) addOffer(ctx context.Context, pool string) error {
	zone := metadata.ValueFromIncomingContext(ctx, zoneKey)
	if len(zone) == 0 {
		return nil
	}
	limits, err := s.Volumes.Advisor().Limits(ctx, pool)
	if err != nil {
		return err
	}
	s.Volumes.Advisor().RecordZone(ctx, pool, zone[0])
	text, err := json.Marshal(limits)
	if err != nil {
		return err
	}
	return grpc.SetTrailer(ctx, metadata.Pairs(limitsKey, string(text)))
}

// CreateBesideTrash calls CreateVolume. If bytes is positive, and the pool has that room only after an
// eviction, the host changes nothing and the error is room.ErrSpared.
func CreateBesideTrash(ctx context.Context, host csi.ControllerClient, req *csi.CreateVolumeRequest, bytes int64) (*csi.CreateVolumeResponse, error) {
	if bytes > 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, spareKey, strconv.FormatInt(bytes, 10))
	}
	var trailer metadata.MD
	response, err := host.CreateVolume(ctx, req, grpc.Trailer(&trailer))
	if len(trailer.Get(sparedKey)) > 0 {
		err = fault.New(fault.Unavailable, "%w: try again", room.ErrSpared)
	}
	return response, err
}

// besideTrash implements the host's part of CreateBesideTrash.
func (s *Controller) besideTrash(ctx context.Context, pool string, create func() error) error {
	values := metadata.ValueFromIncomingContext(ctx, spareKey)
	if len(values) == 0 {
		return create()
	}
	bytes := class.ParseBytes(values[0])
	if bytes <= 0 {
		return fault.New(fault.Invalid, "the metadata %s is invalid: send a positive number of bytes", spareKey)
	}
	err := s.Volumes.Room().Spare(ctx, pool, min(bytes, volume.MaxBytes), create)
	if errors.Is(err, room.ErrSpared) {
		return cmp.Or(grpc.SetTrailer(ctx, metadata.Pairs(sparedKey, "true")), err)
	}
	return err
}

// FindSettled returns the error of ControllerGetVolume. Its code is ABORTED while a creation is unfinished.
func FindSettled(ctx context.Context, host csi.ControllerClient, id volume.ID) error {
	_, err := host.ControllerGetVolume(metadata.AppendToOutgoingContext(ctx, settledKey, "true"), &csi.ControllerGetVolumeRequest{VolumeId: id.String()})
	return err
}

// checkSettled implements the host's part of FindSettled.
func (s *Controller) checkSettled(ctx context.Context, volumeID string) error {
	if len(metadata.ValueFromIncomingContext(ctx, settledKey)) == 0 {
		return nil
	}
	return s.Volumes.Advisor().CheckSettled(ctx, volumeID)
}
