//go:build long

package router

import (
	"context"
	"fmt"
	"sort"
	"sync/atomic"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
)

const answerTime = 50 * time.Millisecond

// simulated is a host with one pool of published volumes. It answers CSI calls after answerTime.
type simulated struct {
	csi.UnimplementedControllerServer
	*fakesite.Host
	pool report.Pool
	// hangs stops the answers. The directory keeps announcing the pool.
	hangs atomic.Bool
}

func (s *site) simulate(name string, volumes int) *simulated {
	h := &simulated{Host: s.NewHost(name, name), pool: report.Pool{Name: name, Parent: name + "/csi", State: "ONLINE", AvailableBytes: 1 << 40}}
	for i := range volumes {
		uuid := fmt.Sprintf("%036d", i)
		h.pool.Volumes = append(h.pool.Volumes, report.Volume{Entry: report.Entry{
			ID: name + "/pvc-" + uuid, UUID: uuid, Protocol: volume.ISCSI, Export: report.ExportOpen, PublishedTo: []string{"worker-1000@192.0.2.100"},
		}})
	}
	fine := func() error { return nil }
	csi.RegisterControllerServer(h.Calls, h)
	(&view.Source{Claims: kube.NewClaimQueue(h), Relay: &view.Relay{}, State: monitoring.Sources{
		LastReconcile: h.Last, Ready: fine, Stuck: fine, Children: func() []run.Child { return nil }, Log: quiet.Logger(),
	}}).Handle(h.Calls)
	h.Start(directory.Online)
	return h
}

func (h *simulated) Last() report.Reconcile {
	return report.Reconcile{Ended: time.Now(), Pools: []report.Pool{h.pool}}
}

func (h *simulated) RecordClaim(context.Context, report.Binding) error { return nil }

func (h *simulated) work(ctx context.Context) error {
	if retry.Sleep(ctx, answerTime); h.hangs.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (h *simulated) GetCapacity(ctx context.Context, _ *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	return &csi.GetCapacityResponse{AvailableCapacity: h.pool.AvailableBytes}, h.work(ctx)
}

func (h *simulated) CreateVolume(ctx context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: h.pool.Name + "/" + req.GetName()}}, h.work(ctx)
}

func (h *simulated) DeleteVolume(ctx context.Context, _ *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, h.work(ctx)
}

func (h *simulated) ControllerPublishVolume(ctx context.Context, _ *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	return &csi.ControllerPublishVolumeResponse{}, h.work(ctx)
}

func (h *simulated) ListVolumes(ctx context.Context, req *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	list, page := h.pool.Volumes, &csi.ListVolumesResponse{}
	list = list[sort.Search(len(list), func(i int) bool { return list[i].ID > req.GetStartingToken() }):]
	if limit := int(req.GetMaxEntries()); limit > 0 && len(list) > limit {
		list, page.NextToken = list[:limit], list[limit-1].ID
	}
	for _, v := range list {
		page.Entries = append(page.Entries, &csi.ListVolumesResponse_Entry{
			Volume: &csi.Volume{VolumeId: v.ID, CapacityBytes: volumeBytes, VolumeContext: pairs("protocol=iscsi fsType=ext4")},
			Status: &csi.ListVolumesResponse_VolumeStatus{PublishedNodeIds: v.PublishedTo},
		})
	}
	return page, h.work(ctx)
}
