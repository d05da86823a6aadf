package router

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/csi/page"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// poolsAtOnce is how many pools a list without a limit reads in parallel.
const poolsAtOnce = 8

// listing joins the lists of all pools, in the order of the entries' IDs. Its token is the last ID.
type listing[Entry proto.Message] struct {
	// routeOf returns the route of an ID.
	routeOf func(id string) route
	idOf    func(Entry) string
	// read returns one page of one pool.
	read func(ctx context.Context, host csi.ControllerClient, limit int32, token string) ([]Entry, string, error)
}

// page is like collect, but fits the entries into one message.
func (l listing[Entry]) page(ctx context.Context, limit int32, token string) ([]Entry, string, error) {
	entries, next, err := l.collect(ctx, limit, token, page.MaxBytes)
	entries, next = page.Fit(entries, next, l.idOf)
	return entries, next, err
}

// collect returns the entries after the token, and the next token. It stops when it has more than enoughBytes.
func (l listing[Entry]) collect(ctx context.Context, limit int32, token string, enoughBytes int) (all []Entry, next string, err error) {
	pools, err := l.poolsFrom(limit, token)
	if err != nil {
		return nil, "", err
	}
	width, bytes := poolsAtOnce, 0
	if limit > 0 {
		width = 1
	}
	for batch := range slices.Chunk(pools, width) {
		entries, tokens := make([][]Entry, len(batch)), make([]string, len(batch))
		group, ctx := errgroup.WithContext(ctx)
		for i, p := range batch {
			group.Go(func() (err error) {
				after := ""
				if strings.HasPrefix(token, p.Name+"/") {
					after = token
				}
				entries[i], tokens[i], err = l.read(page.WithPool(ctx, p.Name), csi.NewControllerClient(p.Host), limit, after)
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return nil, "", err
		}
		for i := range batch {
			for _, e := range entries[i] {
				if limit > 0 && len(all) == int(limit) || bytes > enoughBytes {
					return all, l.idOf(all[len(all)-1]), nil
				}
				all, bytes = append(all, e), bytes+proto.Size(e)
			}
			if tokens[i] != "" {
				return all, tokens[i], nil
			}
		}
	}
	return all, "", nil
}

// poolsFrom returns the pools that can have entries after the token. It fails unless all are located, because
// external-attacher would publish each volume again that a list omits.
func (l listing[Entry]) poolsFrom(limit int32, token string) ([]hosts.Pool, error) {
	start := l.routeOf(token)
	pools := slices.SortedFunc(slices.Values(start.hosts.Pools()), func(a, b hosts.Pool) int { return strings.Compare(a.Name+"/", b.Name+"/") })
	first := slices.IndexFunc(pools, func(p hosts.Pool) bool { return token == "" || p.Name == start.pool })
	err := volume.CheckPage(int(limit), token, func(string) (int, error) {
		if first < 0 {
			return first, fault.NotFound
		}
		return first, nil
	})
	if err != nil {
		return nil, err
	}
	for _, p := range pools[first:] {
		if p.Err != nil {
			return nil, fmt.Errorf("cannot complete the list: %w", p.Err)
		}
	}
	return pools[first:], nil
}

func (r *Router) volumes() listing[*csi.ListVolumesResponse_Entry] {
	return listing[*csi.ListVolumesResponse_Entry]{
		routeOf: r.byVolume,
		idOf:    func(e *csi.ListVolumesResponse_Entry) string { return e.GetVolume().GetVolumeId() },
		read: func(ctx context.Context, host csi.ControllerClient, limit int32, token string) ([]*csi.ListVolumesResponse_Entry, string, error) {
			answer, err := host.ListVolumes(ctx, &csi.ListVolumesRequest{MaxEntries: limit, StartingToken: token})
			return answer.GetEntries(), answer.GetNextToken(), err
		},
	}
}

// ListVolumes lists the volumes of all pools.
func (r *Router) ListVolumes(ctx context.Context, req *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	entries, next, err := r.volumes().page(ctx, req.GetMaxEntries(), req.GetStartingToken())
	return &csi.ListVolumesResponse{Entries: entries, NextToken: next}, err
}

// ListUnbounded returns enough volumes to fill a message of csi.v0, whose entries are smaller.
func (r *Router) ListUnbounded(ctx context.Context, req *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	entries, next, err := r.volumes().collect(ctx, req.GetMaxEntries(), req.GetStartingToken(), 2*page.MaxBytes)
	return &csi.ListVolumesResponse{Entries: entries, NextToken: next}, err
}

// ListSnapshots lists the snapshots of all pools. A request with a filter needs only the host of that ID.
func (r *Router) ListSnapshots(ctx context.Context, req *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	switch {
	case req.GetSnapshotId() != "":
		return okIfRetired(r.bySnapshot(req.GetSnapshotId()).controller().ListSnapshots(ctx, req))
	case req.GetSourceVolumeId() != "":
		return okIfRetired(r.byVolume(req.GetSourceVolumeId()).controller().ListSnapshots(ctx, req))
	}
	entries, next, err := listing[*csi.ListSnapshotsResponse_Entry]{
		routeOf: r.bySnapshot,
		idOf:    func(e *csi.ListSnapshotsResponse_Entry) string { return e.GetSnapshot().GetSnapshotId() },
		read: func(ctx context.Context, host csi.ControllerClient, limit int32, token string) ([]*csi.ListSnapshotsResponse_Entry, string, error) {
			answer, err := host.ListSnapshots(ctx, &csi.ListSnapshotsRequest{MaxEntries: limit, StartingToken: token, Secrets: req.GetSecrets()})
			return answer.GetEntries(), answer.GetNextToken(), err
		},
	}.page(ctx, req.GetMaxEntries(), req.GetStartingToken())
	return &csi.ListSnapshotsResponse{Entries: entries, NextToken: next}, err
}

// ControllerListVolumeHealth lists the volumes of all pools that have health problems.
func (r *Router) ControllerListVolumeHealth(ctx context.Context, req *csi.ControllerListVolumeHealthRequest) (*csi.ControllerListVolumeHealthResponse, error) {
	entries, next, err := listing[*csi.VolumeHealth]{
		routeOf: r.byVolume,
		idOf:    (*csi.VolumeHealth).GetVolumeId,
		read: func(ctx context.Context, host csi.ControllerClient, limit int32, token string) ([]*csi.VolumeHealth, string, error) {
			answer, err := host.ControllerListVolumeHealth(ctx, &csi.ControllerListVolumeHealthRequest{MaxEntries: limit, StartingToken: token})
			return answer.GetEntries(), answer.GetNextToken(), err
		},
	}.page(ctx, req.GetMaxEntries(), req.GetStartingToken())
	return &csi.ControllerListVolumeHealthResponse{Entries: entries, NextToken: next}, err
}
