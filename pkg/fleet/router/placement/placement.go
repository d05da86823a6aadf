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
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// maxAttempts limits the pools that can refuse one call.
	maxAttempts = 5
	// settleTime is how long an unanswered request can still reach its host. It exceeds the sidecars' timeout
	// plus the time after which the link closes a silent connection.
	settleTime = 5 * time.Minute
	// releaseTimeout limits the removal of a placement, which continues after its call has ended.
	releaseTimeout = 15 * time.Second
)

// ErrDeferred means that a pool has changed nothing, and that the other candidates should be tried first.
var ErrDeferred = fault.New(fault.Unavailable, "the pool has deferred the volume: try again")

var errConcurrent = fault.New(fault.Busy, "another call has just changed the volume's Lease: try again")

// Store holds the placements. kube.Placements documents the methods.
type Store interface {
	Create(ctx context.Context, name, pool string) (kube.Placement, bool, error)
	SetRefused(ctx context.Context, p kube.Placement, since time.Time) (kube.Placement, bool, error)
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
	// isSent may be false only if the request can never take effect. isListedAgain is true if Candidates lists
	// the pool again. Only then may Send return false and ErrDeferred.
	Send func(pool string, isListedAgain bool) (isSent bool, err error)
}

// choice is the placement that one attempt uses.
type choice struct {
	kube.Placement
	// isNew is true if this attempt has created the Lease. isProvisioned is true if a PersistentVolume has replaced it.
	isNew, isProvisioned bool
}

// Place sends the request to the recorded pool of its name. Without a record, it records a candidate first.
func Place(ctx context.Context, store Store, r Request) error {
	candidates, refusal := slices.Clone(r.Candidates), r.Refusal
	for attempts := 0; ; {
		c, err := choose(ctx, store, r.Name, candidates)
		switch {
		case err != nil:
			return storeError(err)
		case c.Pool == "":
			return refusal
		}
		isSettled := !c.Refused.IsZero() && time.Since(c.Refused) >= settleTime
		var isSent bool
		isSent, refusal = r.Send(c.Pool, c.isNew && slices.Contains(candidates[1:], c.Pool))
		switch {
		case c.isProvisioned, isSent && !leftNothing(refusal), !isSent && !c.isNew:
			return refusal
		case !c.isNew && !isSettled:
			return keepRefused(ctx, store, c.Placement, refusal)
		}
		if err := release(ctx, store, c.Placement); err != nil {
			return storeError(err)
		}
		if isSent && !isFull(refusal) {
			return refusal
		}
		if errors.Is(refusal, ErrDeferred) {
			candidates = candidates[1:]
			continue
		}
		candidates = slices.DeleteFunc(candidates, func(pool string) bool { return pool == c.Pool })
		if attempts++; attempts == maxAttempts {
			candidates = nil
		}
	}
}

// release removes a placement, unless another call has touched it. That call could still create the volume.
func release(ctx context.Context, store Store, p kube.Placement) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if isDeleted, err := store.Delete(ctx, p); !isDeleted {
		return cmp.Or(err, errConcurrent)
	}
	return nil
}

// keepRefused records a refusal and returns it. The refusal is final, because a host refuses under the
// volume's lock. The placement remains, so that even a delayed request cannot create a second volume.
func keepRefused(ctx context.Context, store Store, p kube.Placement, refusal error) error {
	if _, isSet, err := store.SetRefused(ctx, p, cmp.Or(p.Refused, time.Now())); !isSet {
		return storeError(cmp.Or(err, errConcurrent))
	}
	if isFull(refusal) {
		return fault.New(fault.Exhausted, "%s: the volume must stay in pool %q for five minutes after its last unanswered request: free space there, or recreate the claim", status.Convert(refusal).Message(), p.Pool)
	}
	return refusal
}

// choose returns the placement of a name. The pool is empty if the name has no placement and there is no candidate.
func choose(ctx context.Context, store Store, name string, candidates []string) (c choice, err error) {
	if len(candidates) > 0 {
		if c.Placement, c.isNew, err = store.Create(ctx, name, candidates[0]); err != nil {
			return c, err
		}
	}
	if !c.isNew {
		if c.Placement, err = touch(ctx, store, name); err != nil {
			return c, err
		}
		if c.Pool == "" && len(candidates) > 0 {
			return c, errConcurrent
		}
	}
	// The janitor removes the record of a volume only while the PersistentVolume exists. So if the steps
	// above have missed the original record, this step finds the pool.
	pv, exists, err := store.Provisioned(ctx, name)
	if !exists && err == nil {
		return c, nil
	}
	if c.isNew {
		err = errors.Join(err, release(ctx, store, c.Placement)) // its pool has got no request
	}
	return choice{Placement: pv, isProvisioned: true}, err
}

// touch changes the version of a placement, if the name has one. The result keeps the previous value of Refused.
func touch(ctx context.Context, store Store, name string) (kube.Placement, error) {
	before, exists, err := store.Find(ctx, volume.NameComponent(name))
	if !exists {
		return kube.Placement{}, err
	}
	p, isSet, err := store.SetRefused(ctx, before, time.Time{})
	if !isSet {
		return p, cmp.Or(err, errConcurrent)
	}
	p.Refused = before.Refused
	return p, nil
}

// isFull reports whether another pool could accept a refused request.
func isFull(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || fault.Kind(err) == fault.Exhausted
}

// leftNothing reports whether a host has refused a request, and has undone its work.
func leftNothing(err error) bool {
	return isFull(err) || slices.Contains([]codes.Code{codes.InvalidArgument, codes.OutOfRange, codes.NotFound, codes.FailedPrecondition}, status.Code(err))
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
