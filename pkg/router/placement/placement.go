// Package placement makes all routers send the requests for one name to one pool, so that a name never has
// two volumes. It does not rank pools. docs/development/router.md explains the protocol.
package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxAttempts limits the pools that one call tries.
const maxAttempts = 5

// Store holds the placements. kube.Placements documents the methods.
type Store interface {
	Create(ctx context.Context, name, pool string) (kube.Placement, bool, error)
	Touch(ctx context.Context, name string) (kube.Placement, bool, error)
	Find(ctx context.Context, component string) (kube.Placement, bool, error)
	Delete(ctx context.Context, p kube.Placement) (bool, error)
	List(ctx context.Context) ([]kube.Placement, error)
	Provisioned(ctx context.Context, name string) (kube.Placement, bool, error)
}

// Request describes a volume to place.
type Request struct {
	Name string
	// Candidates lists the suitable pools, best first. If it is empty, Refusal is the reason.
	Candidates []string
	Refusal    error
	// Send creates the volume in a pool. A gRPC status in its error must be the host's own answer.
	// isSent may be false only if the request can never arrive.
	Send func(pool string) (isSent bool, err error)
}

// Place sends the request to the recorded pool of its name. Without a record, it records a candidate first.
func Place(ctx context.Context, store Store, r Request) error {
	candidates, refusal := r.Candidates[:min(len(r.Candidates), maxAttempts)], r.Refusal
	for {
		p, isCreator, err := choose(ctx, store, r.Name, candidates)
		switch {
		case err != nil:
			return storeError(err)
		case p.Pool == "":
			return refusal
		}
		var isSent bool
		if isSent, refusal = r.Send(p.Pool); isSent && !leftNothing(refusal) {
			return refusal
		}
		// Any other call has touched the record before sending. Its request could still create the volume.
		isReleased := false
		if isCreator {
			if isReleased, err = store.Delete(ctx, p); err != nil {
				return storeError(err)
			}
		}
		switch {
		case !isSent && isReleased:
		case status.Code(refusal) != codes.ResourceExhausted:
			return refusal
		case !isReleased:
			return fault.New(fault.Unavailable, "%s: the volume must stay in pool %q, which got an earlier request: free space there, or recreate the claim", status.Convert(refusal).Message(), p.Pool)
		}
		candidates = candidates[1:]
	}
}

// choose returns the placement of a name, and whether this call has created it. The pool is empty if the
// name has no placement and there is no candidate.
func choose(ctx context.Context, store Store, name string, candidates []string) (p kube.Placement, isCreator bool, err error) {
	if len(candidates) > 0 {
		if p, isCreator, err = store.Create(ctx, name, candidates[0]); err != nil {
			return p, false, err
		}
	}
	if !isCreator {
		if p, _, err = store.Touch(ctx, name); err != nil {
			return p, false, err
		}
		if p.Pool == "" && len(candidates) > 0 {
			return p, false, fault.New(fault.Busy, "another call has just removed the volume's Lease: try again")
		}
	}
	// The janitor removes a record only while the PersistentVolume exists. So if the steps above have
	// missed the original record, this step finds the pool.
	if pv, exists, err := store.Provisioned(ctx, name); exists || err != nil {
		if exists && isCreator {
			_, err = store.Delete(ctx, p) // it can name another pool
		}
		return pv, false, err
	}
	return p, isCreator, nil
}

// leftNothing reports whether a host has refused a request, and has undone its work.
func leftNothing(err error) bool {
	return slices.Contains([]codes.Code{codes.ResourceExhausted, codes.InvalidArgument, codes.OutOfRange, codes.NotFound, codes.FailedPrecondition}, status.Code(err))
}

// Remove calls deleteVolume, and removes the volume's placement if that succeeds.
func Remove(ctx context.Context, store Store, id volume.ID, deleteVolume func() error) error {
	// Most volumes have no placement by now, so the lookup should not add to the time of the call.
	var p kube.Placement
	var lookup errgroup.Group
	lookup.Go(func() (err error) {
		p, _, err = store.Find(ctx, id.Component)
		return storeError(err)
	})
	if err := cmp.Or(deleteVolume(), lookup.Wait()); err != nil || p.Pool != id.Pool {
		return err
	}
	_, err := store.Delete(ctx, p)
	return storeError(err)
}

// storeError makes the orchestrator retry.
func storeError(err error) error {
	switch {
	case err == nil || errors.Is(err, fault.Busy):
		return err
	case kube.StatusCode(err) == http.StatusForbidden:
		err = fmt.Errorf("%w: apply Tarn's chart or manifests again", err)
	}
	return fault.New(fault.Unavailable, "cannot access the Lease that records the volume's pool: %w", err)
}
