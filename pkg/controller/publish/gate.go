package publish

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// CloseGate makes a pool reject new connections of a protocol, if its exporter is an export.Gate. Call it before
// removing exports that nodes still need. The pool must be away, because a reconcile would open the gate.
func (pb *Publisher) CloseGate(ctx context.Context, p *pool.Pool, protocol string) error {
	return pb.withGate(p, protocol, func(g export.Gate) error { return g.ClosePortals(ctx, p.Endpoints(protocol)) })
}

// CloseIdleGate is like CloseGate, but skips the addresses that serve a volume. Call it before restoring exports.
func (pb *Publisher) CloseIdleGate(ctx context.Context, p *pool.Pool, protocol string) error {
	return pb.withGate(p, protocol, func(g export.Gate) error { return g.CloseIdlePortals(ctx, p.Endpoints(protocol)) })
}

// OpenGate admits connections to a pool that was restored in the given state. It does nothing if
// the pool has been drained or moved since.
func (pb *Publisher) OpenGate(ctx context.Context, p *pool.Pool, protocol string, restored pool.ImportState) error {
	return pb.withGate(p, protocol, func(g export.Gate) error {
		if now := p.ImportState(); now.Epoch == restored.Epoch && now.AwayError(p.Name) == nil {
			return g.OpenPortals(ctx, p.Endpoints(protocol))
		}
		return nil
	})
}

func (pb *Publisher) withGate(p *pool.Pool, protocol string, fn func(export.Gate) error) error {
	g, ok := pb.cfg.Exporters[protocol].(export.Gate)
	if !ok {
		return nil
	}
	pb.gates.Lock()
	defer pb.gates.Unlock()
	if err := fn(g); err != nil {
		return fmt.Errorf("cannot guard the %s port of pool %q: %w", protocol, p.Name, err)
	}
	return nil
}
