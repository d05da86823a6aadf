package rebind

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// askTimeout ends the wait for a hung host early enough to report it.
const askTimeout = 2 * source.DefaultPatience

// askAll returns the answers of the pools that have answered, and an error unless all have.
func askAll(ctx context.Context, hosts Hosts, q source.Query, timeout time.Duration) (all source.Answer, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	pools := hosts.Pools()
	answers, errs := make([]source.Answer, len(pools)), make([]error, len(pools))
	var calls sync.WaitGroup
	for i, name := range pools {
		q := q
		q.Pool = name
		calls.Go(func() { answers[i], errs[i] = hosts.Ask(ctx, q) })
	}
	calls.Wait()
	var causes []string
	for i, a := range answers {
		if errs[i] != nil {
			causes = append(causes, fmt.Sprintf("pool %s: %v", pools[i], errs[i]))
			continue
		}
		all.Candidates, all.HasTarget = append(all.Candidates, a.Candidates...), all.HasTarget || a.HasTarget
	}
	if len(causes) > 0 {
		return all, errors.New(volume.ShortList(causes))
	}
	return all, nil
}

// search looks for the earlier volumes of one claim.
type search struct {
	hosts   Hosts
	cluster string
	// owner has the name of the request as its Volume.
	owner volume.Owner
	// wanted is the claim's annotation, and target is the parameter backup.
	wanted, target string
	local, backups []transfer.Candidate
}

func (s *search) askPools(ctx context.Context, how source.Search) error {
	a, err := askAll(ctx, s.hosts, source.Query{Search: how, Owner: s.owner}, askTimeout)
	s.local = a.Candidates
	return silenceError(err)
}

// askBackups keeps the newest backup of each volume. Without a target in the class, it searches
// all targets, because `tarn protect` may have set one.
func (s *search) askBackups(ctx context.Context) error {
	if s.target == class.PolicyOff {
		return nil
	}
	a, err := askAll(ctx, s.hosts, source.Query{Search: source.Backups, Owner: s.owner, Target: s.target}, askTimeout)
	if err == nil && s.target != "" && !a.HasTarget {
		err = fmt.Errorf("no host has the backup target %s: add it under backup.targets", volume.Printable(s.target))
	}
	slices.SortFunc(a.Candidates, func(a, b transfer.Candidate) int { return cmp.Or(cmp.Compare(a.UUID, b.UUID), b.Time.Compare(a.Time)) })
	s.backups = slices.CompactFunc(a.Candidates, func(a, b transfer.Candidate) bool { return a.UUID == b.UUID })
	return silenceError(err)
}

func silenceError(cause error) error {
	if cause == nil {
		return nil
	}
	return fault.New(fault.Unavailable, "the claim waits, because it may have earlier data: %v; or %s", cause, transfer.AskForEmpty)
}

// own returns the volume that an earlier call has given to this request, or nil.
func (s *search) own() *transfer.Candidate {
	if i := slices.IndexFunc(s.local, func(c transfer.Candidate) bool { return c.IsNamed(s.owner.Volume) }); i >= 0 {
		return &s.local[i]
	}
	return nil
}

// seenUUIDs lists the volumes that the claim's volume replaces, and then those that they have replaced.
func (s *search) seenUUIDs() []string {
	var seen record.Restored
	all := slices.Concat(s.local, s.backups)
	for _, c := range all {
		seen.Predecessors = append(seen.Predecessors, c.UUID)
	}
	for _, c := range all {
		seen = seen.Replacing(c.Restored.Predecessors...)
	}
	return seen.Predecessors
}

func (s *search) nextTurn() int {
	last := 0
	for _, c := range s.local {
		last = max(last, c.Tenure.Turn)
	}
	return last + 1
}

// choose follows a successful call of askPools. It returns nil only if the claim definitely has no earlier data.
func (s *search) choose(ctx context.Context) (*transfer.Candidate, error) {
	if c, err := s.pick(s.local); err != nil || isAtHand(c) {
		return c, err
	}
	if err := s.askPools(ctx, source.FindThoroughly); err != nil || s.own() != nil {
		return s.own(), err
	}
	c, err := s.pick(s.local)
	if err != nil || isAtHand(c) {
		return c, err
	}
	if err := s.askBackups(ctx); err != nil {
		return nil, err
	}
	return s.chooseBackup(c)
}

// isAtHand reports whether the backups do not matter.
func isAtHand(c *transfer.Candidate) bool { return c != nil && c.Place != record.Evicted }

func (s *search) chooseBackup(evicted *transfer.Candidate) (*transfer.Candidate, error) {
	backups := s.backups
	if evicted != nil {
		backups = only(backups, func(c transfer.Candidate) bool {
			return c.UUID == evicted.UUID || slices.Contains(c.Restored.Predecessors, evicted.UUID)
		})
	}
	switch c, err := s.pick(backups); {
	case c != nil || err != nil:
		return c, err
	case evicted != nil && s.wanted != "":
		return nil, waitError(*evicted, "was destroyed early because its pool was full, and has no backup: remove the annotation that selects it")
	case evicted != nil:
		return nil, waitError(*evicted, "was destroyed early because its pool was full, and has no backup: restore the data in another way")
	case s.wanted != "":
		return nil, fault.New(fault.Unavailable, "annotation %s is %q, but no earlier volume of the claim has that UUID: correct or remove it, or set it to %s", transfer.Annotation, volume.Printable(s.wanted), transfer.Empty)
	}
	return nil, nil
}
