package router

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/test/poll"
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

// hangClaims sends the claims v0, v1 and so on to the hung pool a. The pool b works.
func hangClaims(t *testing.T, count int64) (client, *hung) {
	t.Parallel()
	s, controller := newSite(t), &hung{}
	a := s.NewHost("host-a", "a")
	csi.RegisterControllerServer(a.Calls, controller)
	a.Start(directory.Online)
	s.add("host-b", "b")
	s.Pool("a").Labels = pairs("hung=yes")
	r := s.startRouter()

	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for i := range count {
		calls.Go(func() { _, _ = r.CreateVolume(t.Context(), request(fmt.Sprint("v", i), "poolSelector=hung")) }) // it ends with the test
	}
	poll.Until(t, "the calls hang", func() bool { return controller.creations.Load() == count })
	return r, controller
}

func TestAVolumeIsNotDeletedWhileItIsPlaced(t *testing.T) {
	r, _ := hangClaims(t, 1)
	wantError(t, r.remove("a/v0"), codes.Aborted, "another call")
}

func TestAClaimThatWaitsForAHungHostGoesElsewhere(t *testing.T) {
	const maxCalls = 8
	r, controller := hangClaims(t, maxCalls)
	if r.alwaysChooses(anyPool, "b"); controller.creations.Load() != maxCalls {
		t.Error("a claim has reached both hosts")
	}
}
