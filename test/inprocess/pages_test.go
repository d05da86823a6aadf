package inprocess

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// crowded lists each dataset and snapshot many times under different names, which
// is much faster than creating them.
type crowded struct {
	pool.ZFS
	copies int
}

func (z crowded) multiply(ctx context.Context, list []zfs.Dataset) []zfs.Dataset {
	if method, _ := grpc.Method(ctx); !strings.Contains(method, "List") {
		return list // the reconcile sees only what exists
	}
	for _, d := range list {
		name := d.Name
		for i := range z.copies {
			d.Name = fmt.Sprintf("%s%05d", name, i)
			list = append(list, d)
		}
	}
	return list
}

func (z crowded) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := z.ZFS.Children(ctx, parent)
	return z.multiply(ctx, list), err
}

func (z crowded) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := z.ZFS.Snapshots(ctx, parent)
	return z.multiply(ctx, list), err
}

// A client with gRPC's default limit gets every entry once. Every page but the last
// is full, so a client that ignores next_token gets whatever fits into a message.
func TestListsFitAMessage(t *testing.T) {
	const entries = 40_000
	o := newOrchestrator(t, "nfs", inZFS(func(z pool.ZFS) pool.ZFS { return crowded{z, entries - 1} }),
		func(p *Parts) { p.Operation = 5 * time.Minute }) // the race detector makes such a listing slow
	ctx, name := t.Context(), strings.Repeat("n", 40)
	o.parameters["mountOptions"] = "hard,noatime,rsize=1048576,wsize=1048576"
	o.must(o.make(name, o.parameters))
	_, err := o.c.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: o.id})
	o.must(err)
	_, err = o.c.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: o.id})
	o.must(err)
	o.d.Storage.Pool.SetState("DEGRADED")

	type response interface {
		proto.Message
		GetNextToken() string
	}
	for rpc, list := range map[string]func(token string) (response, error){
		"ListVolumes": func(token string) (response, error) {
			return o.c.ListVolumes(ctx, &csi.ListVolumesRequest{StartingToken: token})
		},
		"ListVolumes of csi.v0": func(token string) (response, error) {
			return csiv0.NewControllerClient(o.conn).ListVolumes(ctx, &csiv0.ListVolumesRequest{StartingToken: token})
		},
		"ListSnapshots": func(token string) (response, error) {
			return o.c.ListSnapshots(ctx, &csi.ListSnapshotsRequest{StartingToken: token, MaxEntries: entries - 1})
		},
		"ControllerListVolumeHealth": func(token string) (response, error) {
			return o.c.ControllerListVolumeHealth(ctx, &csi.ControllerListVolumeHealthRequest{StartingToken: token})
		},
	} {
		t.Run(rpc, func(t *testing.T) {
			got, pages := 0, 0
			for token := ""; pages == 0 || token != "" && got <= entries; pages++ {
				r, err := list(token)
				if err != nil {
					t.Fatal(err)
				}
				m := r.ProtoReflect()
				got += m.Get(m.Descriptor().Fields().ByName("entries")).List().Len()
				if token = r.GetNextToken(); token != "" && proto.Size(r) < 4<<20-2<<10 {
					t.Fatalf("a page ends after only %d bytes", proto.Size(r))
				}
			}
			if got != entries || pages < 2 {
				t.Errorf("got %d entries in %d pages, want %d in several", got, pages, entries)
			}
		})
	}
}
