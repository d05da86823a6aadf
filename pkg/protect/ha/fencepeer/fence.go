// Package fencepeer implements DRBD's handlers fence-peer and unfence-peer. They keep one rule: a host
// acknowledges a write alone only after Pacemaker has recorded that the other copy is stale.
//
// DRBD's own crm-fence-peer.sh is not used, for two reasons. It resumes I/O when its timeout ends,
// whatever the other host does. Up to drbd-utils 9.22, it also cannot read the state of hosts in
// Pacemaker 2.1.7 and later.
package fencepeer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

// PeerIsOutdated is the exit status of fence-peer that lets DRBD continue alone
// (conn_try_outdate_peer in drivers/block/drbd/drbd_nl.c). Status 1 leaves I/O suspended.
const PeerIsOutdated = 4

var backoff = retry.Backoff{First: 250 * time.Millisecond, Max: 2 * time.Second}

// Pacemaker is implemented by pacemaker.Client.
type Pacemaker interface {
	Status(ctx context.Context) (pacemaker.Status, error)
	MarkStale(ctx context.Context, host string) error
	ClearStale(ctx context.Context, host string) error
	Ping(ctx context.Context, host string) error
	IsStaleAt(ctx context.Context, other, host string) (bool, error)
	IsFencing(ctx context.Context, host string) (bool, error)
	Fence(ctx context.Context, host string) error
}

// Handler handles the events of all disks of a pool. Its methods must not run concurrently, even in
// different processes.
type Handler struct {
	Self, Peer string
	Pacemaker  Pacemaker
	Disks      func() (drbd.Resource, error)
	// Waiting is called with each new reason for a delay.
	Waiting func(reason error)
}

// ErrReplaced means that the other host has taken over while this host still has the pool. That happens
// if a hypervisor pauses a machine together with its watchdog. The caller must reset this host.
var ErrReplaced = errors.New("the other host has taken over")

// finalError is a result that no retry can change.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// Fence returns nil once this host may write alone. It waits until ctx ends for a lost host to be
// fenced. It fails at once if this host's copy may be stale, or if the other host connects again.
func (h Handler) Fence(ctx context.Context) error {
	var err error
	for range backoff.Attempts(ctx) {
		previous := fmt.Sprint(err)
		if err = h.attempt(ctx); err == nil || errors.As(err, new(finalError)) {
			break
		}
		if err.Error() != previous {
			h.Waiting(err)
		}
	}
	return err
}

// attempt checks the cluster on both sides of the change. A host that is cut off can change its own
// copy of the configuration, so the first check keeps it from marking the healthy host. The network
// can also fail during the change, so the second check confirms it.
func (h Handler) attempt(ctx context.Context) error {
	r, err := h.Disks()
	if err != nil {
		return err
	}
	if err := h.checkDisks(r); err != nil {
		return err
	}
	// Each disk calls the handler, and one mark covers all.
	if s, err := h.checkCluster(ctx, r); err != nil || s.IsStale(h.Peer) {
		return err
	}
	if err := h.Pacemaker.MarkStale(ctx, h.Peer); err != nil {
		return err
	}
	_, err = h.checkCluster(ctx, r)
	return err
}

func (h Handler) checkDisks(r drbd.Resource) error {
	// A primary with one failed disk of a mirror still has every write.
	hasData := r.IsPromoted() && slices.ContainsFunc(r, func(v drbd.Volume) bool { return v.Disk == drbd.UpToDate })
	switch {
	case r.IsConnected():
		return finalError{fmt.Errorf("%s is connected again", h.Peer)}
	case r.Disk() != drbd.UpToDate && !hasData:
		return finalError{fmt.Errorf("the copy on %s is %s, so %s may have newer data", h.Self, r.Disk(), h.Peer)}
	}
	return nil
}

// checkCluster succeeds if the other host cannot take over without seeing this host's changes to Pacemaker's
// configuration, such as the mark of a stale copy. The other host must either have received them, or be out of the
// cluster.
func (h Handler) checkCluster(ctx context.Context, r drbd.Resource) (pacemaker.Status, error) {
	s, err := h.Pacemaker.Status(ctx)
	if err != nil {
		return s, err
	}
	peer, isStale := s.Node(h.Peer), s.IsStale(h.Self)
	var silence error
	// If a hypervisor has paused this host, its own configuration is outdated, so read the other host's too.
	if !isStale && r.IsPromoted() && !peer.IsOff() {
		isStale, silence = h.Pacemaker.IsStaleAt(ctx, h.Peer, h.Self)
	}
	isFrozenPrimary := r.IsPromoted() && r.IsSuspended()
	switch {
	case isStale && isFrozenPrimary && !s.IsStale(h.Peer):
		return s, finalError{ErrReplaced}
	case isStale:
		return s, finalError{fmt.Errorf("the copy on %s has missed writes of %s", h.Self, h.Peer)}
	case !s.HasQuorum():
		return s, errors.New("this host has no quorum")
	case peer.IsUp() && silence != nil:
		return s, silence
	case peer.IsUp():
		return s, h.Pacemaker.Ping(ctx, h.Peer)
	case !s.Options.Fencing:
		return s, fmt.Errorf("fencing is disabled in Pacemaker, so %s may still be running", h.Peer)
	case peer.IsOff() || peer.HasLeft():
		return s, nil
	}
	return s, errors.Join(fmt.Errorf("%s is not fenced yet", h.Peer), h.requestFencing(ctx))
}

// requestFencing fences a lost host unless Pacemaker does. Pacemaker plans nothing while an action runs
// (do_te_invoke in daemons/controld/controld_transition.c), and that action may wait for this handler.
func (h Handler) requestFencing(ctx context.Context) error {
	if isFencing, err := h.Pacemaker.IsFencing(ctx, h.Peer); err != nil || isFencing {
		return err
	}
	if answers := h.Pacemaker.Ping(ctx, h.Peer) == nil; answers {
		return nil
	}
	s, err := h.Pacemaker.Status(ctx)
	if err != nil {
		return err
	}
	mayFence := s.HasQuorum() && !s.IsStale(h.Self) && !s.Options.Maintenance
	if !mayFence || !s.Node(h.Peer).Unclean {
		return nil
	}
	return h.Pacemaker.Fence(ctx, h.Peer)
}

// Unfence allows the other host to take over again, if its copy is current.
func (h Handler) Unfence(ctx context.Context) error {
	s, err := h.Pacemaker.Status(ctx)
	if err != nil || !s.IsStale(h.Peer) {
		return err
	}
	r, err := h.Disks()
	if err != nil || !r.IsPeerCurrent() {
		return err
	}
	return h.Pacemaker.ClearStale(ctx, h.Peer)
}
