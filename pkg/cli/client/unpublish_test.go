package client

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// fakePublisher is a publisher that records its calls.
type fakePublisher struct {
	list []string
	err  error
	got  string
}

func (*fakePublisher) find(_ context.Context, name string) (string, error) {
	return "tank/" + name, nil
}

func (*fakePublisher) Close() error { return nil }

func (t *fakePublisher) Get(context.Context, string) (volume.Volume, error) {
	return volume.Volume{Nodes: t.list}, t.err
}

func (*fakePublisher) forceUnpublish(context.Context, string, string) error {
	return errors.New("forced without --force")
}

func (t *fakePublisher) Unpublish(_ context.Context, volumeID, nodeID string) error {
	t.got = volumeID + " " + nodeID
	return nil
}

func TestUnpublishFindsTheNode(t *testing.T) {
	nodes := []string{"worker-1@192.0.2.21", "worker-10@192.0.2.30"}
	for want, given := range map[string][]string{
		nodes[0]: {"worker-1", "WORKER-1", "worker-1@192.0.2.21", "worker-1@203.0.113.9"},
		nodes[1]: {"worker-10"},
		"":       {"worker", "worker-2", "", "@192.0.2.21", "192.0.2.21"},
	} {
		for _, node := range given {
			p := &fakePublisher{list: nodes}
			id, err := unpublish(t.Context(), p, "v", node, false)
			if want == "" {
				if !errors.Is(err, fault.NotFound) || p.got != "" || !strings.Contains(err.Error(), strings.Join(nodes, ", ")) {
					t.Errorf("%q: %v, calls %q", node, err, p.got)
				}
				continue
			}
			if err != nil || id != want || p.got != "tank/v "+want {
				t.Errorf("%q: %q, %v, calls %q", node, id, err, p.got)
			}
		}
	}
	if _, err := unpublish(t.Context(), &fakePublisher{}, "tank/v", "worker-1", false); err == nil || !strings.Contains(err.Error(), "no node") {
		t.Errorf("published nowhere: %v", err)
	}
	gone := errors.New("volume tank/v does not exist")
	if _, err := unpublish(t.Context(), &fakePublisher{err: gone}, "tank/v", "worker-1", false); !errors.Is(err, gone) {
		t.Errorf("no such volume: %v", err)
	}
}
