package router

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// hung is a controller that offers far more space than any other, and finishes no creation.
type hung struct {
	csi.UnimplementedControllerServer
	creations atomic.Int64
}

func (*hung) GetCapacity(context.Context, *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	return &csi.GetCapacityResponse{AvailableCapacity: 1 << 60}, nil
}

func (h *hung) CreateVolume(ctx context.Context, _ *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	h.creations.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAClaimThatWaitsForAHungHostGoesElsewhere(t *testing.T) {
	t.Parallel()
	const maxCalls = 8
	s, controller := newSite(t), &hung{}
	a := s.NewHost("host-a", "a")
	csi.RegisterControllerServer(a.Calls, controller)
	a.Start(directory.Online)
	s.add("host-b", "b")
	r := s.startRouter()

	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for i := range maxCalls {
		calls.Go(func() { _, _ = r.CreateVolume(t.Context(), request(fmt.Sprint("v", i), "pool=a")) }) // it ends with the test
	}
	eventually(t, "the calls hang", func() bool { return controller.creations.Load() == maxCalls })
	if r.alwaysChooses(anyPool, "b"); controller.creations.Load() != maxCalls {
		t.Error("a claim has reached both hosts")
	}
}
