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
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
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
	// isFromManifest is true if the claim was created with wanted.
	isFromManifest bool
	// holding selects the deleted volumes that the search keeps from expiring.
	holding reassign.Holding
	// others has the backups that the claim cannot get by default, such as those of other installations.
	local, backups, others lineage.Volumes
	// unsearched is the reason why backups may be missing.
	unsearched error
}

func (s *search) all() lineage.Volumes { return slices.Concat(s.local, s.backups) }

func (s *search) askPools(ctx context.Context, how source.Search) error {
	a, err := askAll(ctx, s.hosts, source.Query{Search: how, Owner: s.owner, WithExpired: true, Holding: s.holding}, askTimeout)
	s.local = a.Candidates
	return silenceError(err)
}

// askBackups searches all targets, because the earlier volumes can have had another one.
func (s *search) askBackups(ctx context.Context) {
	if s.target == class.PolicyOff {
		return
	}
	a, err := askAll(ctx, s.hosts, source.Query{Search: source.Backups, Owner: s.owner, Target: s.target, Cluster: s.cluster, WithUnsaved: true}, askTimeout)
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

// seen returns what the claim's choice replaces and continues. chosen is nil for an empty volume.
func (s *search) seen(chosen *reassign.Candidate) (seen record.Choice) {
	all := lineage.Merge(s.all())
	for _, c := range all {
		seen = seen.Replacing(c.UUID, c.Choice.Number)
	}
	for _, c := range all {
		isChosen := chosen != nil && c.UUID == chosen.UUID
		isOriginal := chosen != nil && chosen.Restored.IsUnused && chosen.IsRestoredFrom(c.UUID)
		isSource := isChosen || isOriginal
		if isSource || all.IsOwn(c, s.cluster) {
			seen = seen.Continuing(c.Choice.Cluster).Continuing(c.Choice.Continues...)
		}
		if c.Choice.Number > 0 {
			seen = seen.Inheriting(c.Choice)
		}
	}
	if s.isFromManifest {
		seen = seen.Obeying(input.Word(s.wanted), s.cluster)
	}
	return seen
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
		return nil, silenceError(fmt.Errorf("%w; to use %s all the same, annotate the claim with %s=%s", s.unsearched, lineage.Describe(*c), volume.RebindAnnotation, c.UUID))
	case s.unsearched != nil && c == nil && len(s.local.Only(lineage.IsAtHand)) > 0: // they are unused copies
		return nil, silenceError(fmt.Errorf("%w; to use one of %s all the same, annotate the claim with %s=UUID", s.unsearched, s.local.Only(lineage.IsAtHand), volume.RebindAnnotation))
	case s.unsearched != nil:
		return nil, silenceError(s.unsearched)
	case c == nil || !lineage.HasData(*c):
		return nil, s.markRefusal(s.checkEmpty(c))
	}
	return c, s.checkBackup(*c)
}

// needsNoMore reports whether the search can end with c, which must be in a pool or its trash. A used volume is
// accepted even if a repository has not answered, so that an outage of the backups does not block claims. A restored
// copy without a proven use is then accepted only with an annotation, because the repository may have newer data.
func (s *search) needsNoMore(c *reassign.Candidate) bool {
	if c == nil || !lineage.IsAtHand(*c) {
		return false
	}
	hasSearchedAll := s.unsearched == nil
	namesVolume := s.wanted != "" && s.wantedOrigin() == ""
	return hasSearchedAll || namesVolume || !mayBeUnused(*c)
}

// mayBeUnused is also true for the copies of version 0.4.0, which have no mark.
func mayBeUnused(c reassign.Candidate) bool {
	wasNeverChosen := c.Choice.Number == 0 && !c.Choice.IsInformed
	return c.Restored.Backup != "" && wasNeverChosen && c.Restored.Last.IsZero()
}

// checkEmpty returns the reason why the claim must not start empty. lost is its last volume, or nil.
func (s *search) checkEmpty(lost *reassign.Candidate) error {
	unconfirmed := s.others.Only(func(c reassign.Candidate) bool { return c.Backup.Standing == reassign.Unconfirmed })
	older := lineage.Merge(s.all()).Only(func(c reassign.Candidate) bool {
		return lineage.HasData(c) && c.Backup.Standing != reassign.Concurrent && c.Choice.Discarded.IsZero()
	})
	switch {
	case len(unconfirmed) > 0:
		return silenceError(source.UnconfirmedError(unconfirmed[0]))
	case lost == nil && s.wanted != "" && len(s.foreignWanted()) > 0:
		return source.ForeignError(s.foreignWanted()[0])
	case lost == nil && s.wantedOrigin() != "" && len(older) == 0:
		return nil
	case lost == nil && s.wantedOrigin() != "":
		return fault.New(fault.Unavailable, "annotation %s is %q, but the claim only has data from elsewhere: change it to a UUID of %s, or to %s", volume.RebindAnnotation, volume.Printable(s.wanted), older, volume.RebindEmpty)
	case lost == nil && s.wanted != "":
		return fault.New(fault.Unavailable, "annotation %s is %q, but no earlier volume of the claim has that UUID: correct or remove it, or set it to %s", volume.RebindAnnotation, volume.Printable(s.wanted), volume.RebindEmpty)
	case lost == nil && len(older) > 0:
		return fault.New(fault.Unavailable, "no pod has used any of the claim's earlier volumes: annotate it with %s=UUID, using %s, or %s", volume.RebindAnnotation, older, reassign.AskForEmpty)
	case lost == nil:
		return nil
	case s.wanted != "":
		return waitError(*lost, "%s, and has no backup: remove the annotation that selects it", fate(lost.Place))
	case len(older) > 0:
		return waitError(*lost, "%s, and has no backup: for older data, annotate the claim with %s=UUID, using %s", fate(lost.Place), volume.RebindAnnotation, older)
	case lost.Place == record.Evicted:
		return waitError(*lost, "%s, and has no backup: restore the data in another way", fate(lost.Place))
	}
	return nil
}

func fate(loss record.Place) string {
	switch loss {
	case record.Evicted:
		return "was destroyed early because its pool was full"
	case record.Lost:
		return "is in no pool"
	}
	return "has expired from the trash"
}

// checkBackup returns the reason why the claim must not get a backup on its own.
func (s *search) checkBackup(c reassign.Candidate) error {
	switch {
	case c.Backup.Standing.IsUncertain() && c.Choice.Cluster != s.cluster && s.wanted == "":
		return fault.New(fault.Unavailable, "the claim's only earlier volume may belong to another installation, because several share the repository: "+
			"annotate the claim with %s=UUID to use %s%s, or %s; to avoid this, set installation in the backup target of each",
			volume.RebindAnnotation, lineage.Describe(c), s.replacedAlternatives(), reassign.AskForEmpty)
	case c.Place == record.InBackup && s.isOfUnnamedStranger(c) && s.wanted == "":
		return fault.New(fault.Unavailable, "the claim's only earlier volume may belong to another installation, because no name connects its backups with this cluster: "+
			"annotate the claim with %s=UUID to use %s%s, or %s; `kubectl tarn choose -A --from %s` answers for all claims",
			volume.RebindAnnotation, lineage.Describe(c), s.replacedAlternatives(), reassign.AskForEmpty, cmp.Or(c.Backup.Installation, c.Choice.Cluster))
	case c.Backup.Suspicion != "" && !s.isWanted(c):
		return waitError(c, "has a backup that may be wrong (%s): to use it all the same, annotate the claim with %s=%s", c.Backup.Suspicion, volume.RebindAnnotation, c.UUID)
	case c.Backup.Lacks != "" && c.Place == record.InBackup:
		return waitError(c, "is not complete (%s): run `tarn backup restore %s --incomplete`, or without that flag for the last complete backup, "+
			"and annotate the claim with %s=ID of the new volume", c.Backup.Lacks, c.UUID, volume.RebindAnnotation)
	}
	return nil
}

// replacedAlternatives offers the volumes that a doubtful one has replaced, because its cluster may only have copied them.
func (s *search) replacedAlternatives() string {
	replaced := s.decision().LostTo(lineage.Replaced).Only(lineage.HasData)
	if len(replaced) == 0 {
		return ""
	}
	return fmt.Sprintf(", or one that it has replaced: %s", replaced)
}
