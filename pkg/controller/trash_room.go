package controller

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// metadataBytes is the space that a call needs in addition to its data and reservations.
const metadataBytes = 512 << 10

var freeingBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}

// spaceNeeds holds the bytes that a call takes from each pool.
type spaceNeeds map[*pool.Pool]int64

// needsFunc computes the needs of a call that has failed for lack of space.
type needsFunc func(context.Context) (spaceNeeds, error)

func needsBytes(p *pool.Pool, bytes int64) needsFunc {
	return func(context.Context) (spaceNeeds, error) { return spaceNeeds{p: bytes}, nil }
}

func lacksSpace(err error) bool {
	return errors.Is(err, zfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// withRoom runs a call. If the call fails for lack of space and the trash can make it fit,
// withRoom evicts deleted volumes and repeats the call. Errors of the eviction are
// fault.Unavailable, so that the orchestrator retries. The caller must not hold the lock of a trash.
func (s *Service) withRoom(ctx context.Context, call func() error, needs needsFunc) error {
	// The call is repeated once without a new eviction, because ZFS may have been freeing blocks.
	for idleRounds := 0; ; {
		before := s.countEvictions()
		refusal := call()
		if !lacksSpace(refusal) || !s.usesTrash() {
			return refusal
		}
		fits, err := s.makeRoom(ctx, needs)
		if err != nil {
			return fault.New(fault.Unavailable, "cannot free the space of deleted volumes: %v; retry later", err)
		}
		if s.countEvictions() == before {
			idleRounds++
		}
		if !fits || idleRounds > 1 {
			return refusal
		}
	}
}

func (s *Service) countEvictions() (n uint64) {
	for _, p := range s.pools.All() {
		n += s.trashes[p].evictions()
	}
	return n
}

// usesTrash reports whether a pool has deleted volumes, or may still be freeing evicted ones.
func (s *Service) usesTrash() bool {
	return slices.ContainsFunc(s.pools.All(), func(p *pool.Pool) bool {
		trash := s.trashResult(p)
		return trash.Volumes > 0 || len(trash.Recent) > 0
	})
}

// makeRoom evicts deleted volumes until the needs are met, and waits until ZFS has freed their
// blocks. It returns false and evicts nothing if the needs cannot be met.
func (s *Service) makeRoom(ctx context.Context, compute needsFunc) (bool, error) {
	needs, err := compute(ctx)
	if err != nil {
		return false, err
	}
	if len(needs) > 1 {
		if fits, err := s.couldFit(ctx, needs); !fits {
			return false, err
		}
	}
	for p, bytes := range needs {
		fits, err := op.Get(ctx, s.lockTrash(p), func(ctx context.Context) (bool, error) {
			g, shortfall, err := s.readShortfall(ctx, p, bytes)
			if err != nil {
				return false, err
			}
			fits, err := s.evict(ctx, p, g, shortfall)
			if !fits {
				return false, err
			}
			s.logTrashError(p, err)
			return true, nil
		})
		if err != nil || !fits {
			return false, err
		}
		if err := s.awaitSpace(ctx, p, bytes); err != nil {
			return false, err
		}
	}
	return true, nil
}

// readShortfall returns how many bytes a pool lacks for a call. If any are lacking, it also
// returns the pool's trash.
func (s *Service) readShortfall(ctx context.Context, p *pool.Pool, needed int64) (trashGraph, int64, error) {
	room, err := s.readSpace(ctx, p)
	shortfall := needed + metadataBytes - room.expected
	if err != nil || shortfall <= 0 {
		return trashGraph{}, 0, err
	}
	g, _, err := s.measureTrash(ctx, p)
	return g, shortfall, err
}

// couldFit reports whether the needs would be met if the trash were empty.
func (s *Service) couldFit(ctx context.Context, needs spaceNeeds) (bool, error) {
	for p, bytes := range needs {
		if g, shortfall, err := s.readShortfall(ctx, p, bytes); err != nil || g.gain(g.trash) < shortfall {
			return false, err
		}
	}
	return true, nil
}

func (s *Service) awaitSpace(ctx context.Context, p *pool.Pool, needed int64) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Operation)
	defer cancel()
	for range freeingBackoff.Attempts(ctx) {
		if room, err := s.readSpace(ctx, p); err != nil || room.available >= min(room.expected, needed+metadataBytes) {
			return err
		}
	}
	return errors.New("ZFS is still freeing blocks")
}
