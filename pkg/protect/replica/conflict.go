package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/fit"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file describes two copies between which an administrator must choose.

// detail selects the parts of a description that need more commands.
type detail struct {
	IsFull bool `json:"full,omitempty"`
}

// description is the state of a copy, optionally with its contents.
type description struct {
	State   state     `json:"state"`
	Volumes []string  `json:"volumes,omitempty"`
	Place   fit.Place `json:"place,omitzero"`
}

func (p *Pool) describe(ctx context.Context, want detail) (d description, err error) {
	l, err := p.read(ctx)
	if err != nil || l.importID == "" {
		return d, err
	}
	if d.State, err = p.stateOf(ctx, l); err != nil || !want.IsFull {
		return d, err
	}
	pool, err := p.cfg.ZFS.PoolProperties(ctx, p.Parent)
	if err != nil {
		return d, err
	}
	if !l.exists() {
		above, err := p.cfg.ZFS.Get(ctx, path.Dir(p.Parent))
		d.Place = fit.NewPlace(pool, above)
		return d, err
	}
	d.Place, d.Volumes = fit.NewPlace(pool, l.parent), []string{}
	list, err := p.cfg.ZFS.Descendants(ctx, p.Parent)
	for _, r := range p.records(manifest.NewTree(p.Parent, list)) {
		d.Volumes = append(d.Volumes, r.ID.Component)
	}
	return d, err
}

// mayBeNewer reports whether a standby can have data that a sender of the same pool lacks. A promoted sender
// does not count, because the standby then keeps such data as diverged.
func mayBeNewer(standby record.Role, sender state) bool {
	theirs := sender.Role
	switch {
	case theirs.Generation > standby.Generation:
		return false
	case standby.Round != "" && !manifest.HasReached(theirs.Rounds, standby.Round):
		return true
	}
	return !theirs.Supersedes(standby.Lineage) && (standby.Source != sender.ParentGUID || standby.SourceRevision > theirs.Revision)
}

// These are the remedies of conflicts. Each takes the name of the pool. None of them destroys data.
const (
	chooseActive = "run `tarn pool accept %[1]s` on the host that must give way, which keeps its own writes as diverged"
	chooseCopy   = "to serve the standby's data, switch the active host off and run `tarn pool promote %[1]s` on the standby; to continue with the active host's data, run `tarn pool accept %[1]s` on the standby"
)

// conflictOf returns the conflict between this host and another one, and its remedy. Both are empty without a conflict.
func conflictOf(own, other state) (conflict, remedy string) {
	isSamePool := own.Role.ID == other.Role.ID
	otherHasPool := other.ParentGUID != ""
	isEitherCopied := own.Role.IsCopied() || other.Role.IsCopied()
	switch {
	case own.Role.IsStandby || !otherHasPool || !isEitherCopied:
	case other.Role.Supersedes(own.Role.Lineage):
	case own.IsActive && other.IsActive:
		return "two hosts have an active copy", chooseActive
	case other.IsActive:
	case !isSamePool:
		return "a standby has the data of an earlier pool with this name", "run `tarn pool promote %[1]s` on that standby, and create no volumes on this host"
	case mayBeNewer(other.Role, own):
		return "the standby may be newer, because a copy was restored, rewound or moved to other disks", chooseCopy
	}
	return "", ""
}

// explainConflict returns "" if both hosts agree.
func (p *Pool) explainConflict(ctx context.Context, own state, other answer) string {
	conflict, remedy := conflictOf(own, other.state)
	if conflict == "" {
		return ""
	}
	both := p.compareCopies(ctx, own, other)
	return fmt.Sprintf("%s (%s; %s): %s", conflict, both[0], both[1], fmt.Sprintf(remedy, p.Name))
}

// compareCopies returns one line for this host, and one for another host.
func (p *Pool) compareCopies(ctx context.Context, own state, other answer) []string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	here, ownErr := p.describe(ctx, detail{IsFull: true})
	there, otherErr := call(ctx, p, other.host, describe, detail{IsFull: true})
	volumes := func(d, rival description, err error) string {
		if err != nil {
			return fmt.Sprintf("unknown volumes (%v)", err)
		}
		text := fmt.Sprint("volumes: ", len(d.Volumes))
		if only := slices.DeleteFunc(slices.Clone(d.Volumes), func(name string) bool { return slices.Contains(rival.Volumes, name) }); len(only) > 0 && ownErr == nil && otherErr == nil {
			text += ", only in this copy: " + volume.ShortList(only)
		}
		return text
	}
	return []string{
		fmt.Sprintf("this host has %s, %s", own.summary(), volumes(here, there, ownErr)),
		fmt.Sprintf("%s has %s, %s", other.host.Addr(), other.summary(), volumes(there, here, otherErr)),
	}
}

func (s state) summary() string {
	if s.ParentGUID == "" {
		return "no copy"
	}
	role, last, date := "a standby", s.Role.Synced, "none"
	rounds := []string{s.Role.Round}
	if s.IsActive {
		role, rounds = "an active copy", s.Role.Rounds
	}
	for _, name := range rounds {
		if began, err := manifest.TimeOf(name); err == nil && began.After(last) {
			last = began
		}
	}
	if !last.IsZero() {
		date = last.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%s of generation %d, last round: %s", role, s.Role.Generation, date)
}

// askQuietly is like ask, but the other host does not record the call as a sign that this host is active. Such a sign
// would delay a promotion there.
func (p *Pool) askQuietly(ctx context.Context, host netip.AddrPort) answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	d, err := call(ctx, p, host, describe, detail{})
	return answer{host, d.State, err}
}

// CheckComplete returns an error if another host may have volumes that the active pool lacks. A pool without a
// complete round can be the empty replacement of a lost one, so it needs an answer from its standby.
func (p *Pool) CheckComplete(ctx context.Context) error {
	own, err := p.currentState(ctx)
	if err != nil {
		return err
	}
	if own.Role.IsAlone || own.Role.Term > 0 || !own.Role.Synced.IsZero() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if conflicts := p.concerns[ofConflicts]; len(conflicts) > 0 {
			return fault.New(fault.Unavailable, "pool %s: %s", p.Name, conflicts[0])
		}
		return nil
	}
	for _, a := range p.askAll(ctx, p.askQuietly) {
		if conflict, remedy := conflictOf(own, a.state); conflict != "" {
			return fault.New(fault.Unavailable, "pool %s: %s: %s", p.Name, conflict, fmt.Sprintf(remedy, p.Name))
		}
		if mayHaveCopy := a.host == p.Standby || p.IsStandbyHost; mayHaveCopy && (a.err != nil || a.PoolGUID == "") {
			return fault.New(fault.Unavailable, "pool %s is new, and %s may have an earlier copy (%v): start that host, and run `tarn check` there",
				p.Name, a.host.Addr(), cmp.Or(a.err, errors.New("its ZFS pool is not imported")))
		}
	}
	return nil
}
