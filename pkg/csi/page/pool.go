package page

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// poolKey is the gRPC metadata with which a router limits a list to one pool. A host can have standby
// pools, which would fail a list of all its pools.
const poolKey = "tarn-pool"

// WithPool returns a context for a call that lists only the given pool.
func WithPool(ctx context.Context, pool string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, poolKey, pool)
}

// Pools returns the pools to which the caller has limited a list. An empty result means all pools.
func Pools(ctx context.Context) []string { return metadata.ValueFromIncomingContext(ctx, poolKey) }
