// Package fence implements DRBD's handlers fence-peer and unfence-peer. They keep one rule: a host
// acknowledges a write alone only after Pacemaker has recorded that the other copy is stale.
//
// DRBD's own crm-fence-peer.sh is not used, for two reasons. It resumes I/O when its timeout ends,
// whatever the other host does. Up to drbd-utils 9.22, it also cannot read the state of hosts in
// Pacemaker 2.1.7 and later.
package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/ha/pacemaker"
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
}

// Handler handles the events of one DRBD resource. Its methods must not run concurrently, even in
// different processes.
type Handler struct {
	Self, Peer string
	Pacemaker  Pacemaker
	Disks      func() (drbd.Resource, error)
	// Waiting is called with each new reason for a delay.
	Waiting func(reason error)
}

// finalError is a result that no retry can change.
type finalError struct{ error }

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
	if err := h.checkDisks(); err != nil {
		return err
	}
	if err := h.checkCluster(ctx); err != nil {
		return err
	}
	if err := h.Pacemaker.MarkStale(ctx, h.Peer); err != nil {
		return err
	}
	return h.checkCluster(ctx)
}

func (h Handler) checkDisks() error {
	r, err := h.Disks()
	// A primary with one failed disk of a mirror still has every write.
	hasData := r.IsPrimary() && slices.ContainsFunc(r, func(v drbd.Volume) bool { return v.Disk == drbd.UpToDate })
	switch {
	case err != nil:
		return err
	case r.IsConnected():
		return finalError{fmt.Errorf("%s is connected again", h.Peer)}
	case r.Disk() != drbd.UpToDate && !hasData:
		return finalError{fmt.Errorf("the copy on %s is %s, so %s may have newer data", h.Self, r.Disk(), h.Peer)}
	}
	return nil
}

// checkCluster returns nil if the other host cannot take over without this host's configuration.
func (h Handler) checkCluster(ctx context.Context) error {
	s, err := h.Pacemaker.Status(ctx)
	switch peer := s.Node(h.Peer); {
	case err != nil:
		return err
	case s.IsStale(h.Self):
		return finalError{fmt.Errorf("the copy on %s has missed writes of %s", h.Self, h.Peer)}
	case !s.HasQuorum():
		return errors.New("this host has no quorum")
	case peer.IsUp():
		return h.Pacemaker.Ping(ctx, h.Peer)
	case !s.Options.Fencing:
		return fmt.Errorf("fencing is disabled in Pacemaker, so %s may still be running", h.Peer)
	case !peer.IsOff():
		return fmt.Errorf("%s is not fenced yet", h.Peer)
	}
	return nil
}

// Unfence allows the other host to take over again, if its copy is current.
func (h Handler) Unfence(ctx context.Context) error {
	s, err := h.Pacemaker.Status(ctx)
	if err != nil || !s.IsStale(h.Peer) {
		return err
	}
	r, err := h.Disks()
	if err != nil || !r.IsRedundant() {
		return err
	}
	return h.Pacemaker.ClearStale(ctx, h.Peer)
}
