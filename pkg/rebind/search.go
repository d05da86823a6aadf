package rebind

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/lineage"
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
		all.Candidates, all.Others = append(all.Candidates, a.Candidates...), append(all.Others, a.Others...)
		all.HasTarget = all.HasTarget || a.HasTarget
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
	// isInherited is true if wanted comes from the previous claim.
	isInherited bool
	// others has the backups that the claim cannot get by default, such as those of other installations.
	local, backups, others lineage.Volumes
	// unsearched is the reason why backups may be missing.
	unsearched error
}

func (s *search) all() lineage.Volumes { return slices.Concat(s.local, s.backups) }

func (s *search) askPools(ctx context.Context, how source.Search) error {
	a, err := askAll(ctx, s.hosts, source.Query{Search: how, Owner: s.owner, WithExpired: true}, askTimeout)
	s.local = a.Candidates
	return silenceError(err)
}

// askBackups searches all targets, because the earlier volumes can have had another one.
func (s *search) askBackups(ctx context.Context) {
	if s.target == class.PolicyOff {
		return
	}
	a, err := askAll(ctx, s.hosts, source.Query{Search: source.Backups, Owner: s.owner, Target: s.target, Cluster: s.cluster}, askTimeout)
	if err == nil && s.target != "" && !a.HasTarget {
		err = fmt.Errorf("no host has the backup target %s: add it under backup.targets", volume.Printable(s.target))
	}
	s.backups, s.others, s.unsearched = a.Candidates, lineage.Merge(a.Others), err
}

func silenceError(cause error) error {
	if cause == nil {
		return nil
	}
	return fault.New(fault.Unavailable, "the claim waits, because it may have earlier data: %v; or %s", cause, reassign.AskForEmpty)
}

// own returns the volume that an earlier call has given to this request, or nil.
func (s *search) own() *reassign.Candidate {
	if i := slices.IndexFunc(s.local, func(c reassign.Candidate) bool { return c.IsNamed(s.owner.Volume) }); i >= 0 {
		return &s.local[i]
	}
	return nil
}

// seenUUIDs lists the volumes that the claim's volume replaces, and then those that they have replaced.
func (s *search) seenUUIDs() []string {
	var seen record.Restored
	all := s.all()
	for _, c := range all {
		if !slices.Contains(seen.Predecessors, c.UUID) {
			seen.Predecessors = append(seen.Predecessors, c.UUID)
		}
	}
	for _, c := range all {
		seen = seen.Replacing(c.Restored.Predecessors...)
	}
	return seen.Predecessors
}

func (s *search) nextTurn() int {
	last := 0
	for _, c := range s.local {
		last = max(last, c.Assignment.Turn)
	}
	return last + 1
}

// choose follows a successful call of askPools. It returns nil only if the claim definitely has no data to get.
func (s *search) choose(ctx context.Context) (*reassign.Candidate, error) {
	s.askBackups(ctx)
	if c, err := s.pick(); err != nil || s.needsNoMore(c) {
		return c, err
	}
	if err := s.askPools(ctx, source.FindThoroughly); err != nil || s.own() != nil {
		return s.own(), err
	}
	c, err := s.pick()
	switch {
	case err != nil || s.needsNoMore(c):
		return c, err
	case s.unsearched != nil && c != nil && lineage.IsAtHand(*c):
		return nil, silenceError(fmt.Errorf("%w; to use %s all the same, annotate the claim with %s=%s", s.unsearched, lineage.Describe(*c), reassign.Annotation, c.UUID))
	case s.unsearched != nil:
		return nil, silenceError(s.unsearched)
	case c == nil || !lineage.HasData(*c):
		return nil, s.checkEmpty(c)
	}
	return c, s.checkBackup(*c)
}

// needsNoMore reports whether the search can end with c, which must be in a pool or its trash. A used volume is
// accepted even if a repository has not answered, so that an outage of the backups does not block claims. A restored
// copy that may be unused is then accepted only with an annotation, because the repository may have newer data.
func (s *search) needsNoMore(c *reassign.Candidate) bool {
	return c != nil && lineage.IsAtHand(*c) && (s.unsearched == nil || s.wanted != "" || !lineage.MayBeUnused(*c))
}

// checkEmpty returns the reason why the claim must not start empty. lost is its last volume, or nil.
func (s *search) checkEmpty(lost *reassign.Candidate) error {
	unconfirmed := s.others.Only(func(c reassign.Candidate) bool { return c.Backup.Standing == reassign.Unconfirmed })
	older := lineage.Merge(s.all()).Only(func(c reassign.Candidate) bool { return lineage.HasData(c) && c.Backup.Standing != reassign.Concurrent })
	switch {
	case len(unconfirmed) > 0:
		return silenceError(source.UnconfirmedError(unconfirmed[0]))
	case lost == nil && s.wanted != "":
		return fault.New(fault.Unavailable, "annotation %s is %q, but no earlier volume of the claim has that UUID: correct or remove it, or set it to %s", reassign.Annotation, volume.Printable(s.wanted), reassign.Empty)
	case lost == nil:
		return nil
	case s.wanted != "":
		return waitError(*lost, "%s, and has no backup: remove the annotation that selects it", fate(lost.Place))
	case len(older) > 0:
		return waitError(*lost, "%s, and has no backup: for older data, annotate the claim with %s=UUID, using %s", fate(lost.Place), reassign.Annotation, older)
	case lost.Place == record.Evicted:
		return waitError(*lost, "%s, and has no backup: restore the data in another way", fate(lost.Place))
	}
	return nil
}

func fate(loss record.Place) string {
	if loss == record.Evicted {
		return "was destroyed early because its pool was full"
	}
	return "has expired from the trash"
}

// checkBackup returns the reason why the claim must not get a backup on its own.
func (s *search) checkBackup(c reassign.Candidate) error {
	switch {
	case c.Backup.Standing.IsUncertain() && c.Assignment.Cluster != s.cluster && s.wanted == "":
		return fault.New(fault.Unavailable, "the claim's only earlier volume may belong to another installation, because several share the repository: "+
			"annotate the claim with %s=UUID to use %s, or %s; to avoid this, set installation in the backup target of each", reassign.Annotation, lineage.Describe(c), reassign.AskForEmpty)
	case c.Backup.Lacks != "" && c.Place == record.InBackup:
		return waitError(c, "is not complete (%s): run `tarn backup restore %s --incomplete`, or without that flag for the last complete backup, "+
			"and annotate the claim with %s=ID of the new volume", c.Backup.Lacks, c.UUID, reassign.Annotation)
	}
	return nil
}
