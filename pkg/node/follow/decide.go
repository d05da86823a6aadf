package follow

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// decide computes the location of each pool from the answers, and updates the entries and the
// pins. It returns an error if it cannot determine whether a pool is in use. The caller must
// hold t.mu.
func (t *Table) decide(ctx context.Context, scope Scope, all []directory.Answer) error {
	stale := t.findStale(scope, all)
	answers := t.withoutSuperseded(without(all, stale))
	refused, err := t.findRefused(ctx, scope, answers)
	for pool, reports := range stale {
		refused[pool] = append(refused[pool], reports...)
	}
	last := scope.Of(t.Locations())
	for _, others := range refused {
		for _, r := range others {
			last[r.Key] = t.entries[r.Key].Location // a protocol that only the other pool serves needs an entry too
		}
	}
	for key, location := range scope.Of(directory.Locate(last, without(answers, refused))) {
		old, p, reports := t.entries[key], t.pins[key.Pool], reportsOf(key.Pool, all)
		e := entry{Key: key, Location: location, Published: old.Published, WasReported: old.isReported(), HasFailover: old.hasFailover(reports)}
		switch others := refused[key.Pool]; {
		case len(stale[key.Pool]) > 0:
			e.refuse(directory.StaleReason(stale[key.Pool][0].Report), others)
		case len(others) > 0:
			e.refuse(p.refusal(others[0].Report), others)
		}
		if location.Status == directory.Located {
			t.pins[key.Pool] = p.moveTo(location)
			t.imports[key.Pool] = t.imports[key.Pool].Follow(location.Report, reports)
		}
		if !reflect.DeepEqual(e.Location, old.Location) {
			logLocation(t.log, e)
		}
		t.entries[key] = e
	}
	t.takeSnapshot()
	return err
}

// findRefused returns, by pool, the healthy reports that the node must not follow. It removes the
// pin of a pool that is unused and has been replaced.
func (t *Table) findRefused(ctx context.Context, scope Scope, answers []directory.Answer) (refused map[string][]hostReport, err error) {
	var servers []string
	reports := map[string][]hostReport{}
	for _, a := range answers {
		servers = append(servers, a.Server)
		for _, r := range a.Reports {
			if a.Err == nil {
				reports[r.Pool] = append(reports[r.Pool], hostReport{r, a.Server})
			}
		}
	}
	refused = map[string][]hostReport{}
	for pool, p := range t.pins {
		if !scope.Has(pool) {
			continue
		}
		p = p.learn(reports[pool], servers)
		known := p.GUID
		p = p.advance(reports[pool])
		if later := p.catchUp(reports[pool]); later.GUID != p.GUID {
			inUse, failure := t.isInUse(ctx, pool)
			if err = errors.Join(err, failure); !inUse {
				p = later
			}
		}
		if p.GUID != known {
			t.leave(pool)
		}
		t.pins[pool] = p
		others := slices.DeleteFunc(slices.Clone(reports[pool]), func(r hostReport) bool { return !r.State.Healthy() || p.admits(r.Report) })
		if len(others) == 0 {
			continue
		}
		inUse, failure := t.isInUse(ctx, pool)
		err = errors.Join(err, failure)
		if inUse || p.mayReturn(reports[pool]) {
			refused[pool] = others
		} else {
			delete(t.pins, pool)
		}
	}
	return refused, err
}

// isInUse reports whether a volume of the pool is staged or being staged. After an error, it
// reports true.
func (t *Table) isInUse(ctx context.Context, pool string) (bool, error) {
	if t.staging[pool] > 0 {
		return true, nil
	}
	staged, err := t.IsStaged(ctx, pool)
	return staged || err != nil, err
}

func without(answers []directory.Answer, refused map[string][]hostReport) []directory.Answer {
	answers = slices.Clone(answers)
	for i, a := range answers {
		answers[i].Reports = slices.DeleteFunc(slices.Clone(a.Reports), func(r directory.Report) bool {
			return slices.ContainsFunc(refused[r.Pool], func(other hostReport) bool { return other.server == a.Server && other.Key == r.Key })
		})
	}
	return answers
}

// refuse marks an entry whose name is claimed by other pools or stale imports. The volumes keep their addresses,
// unless one of those pools is served there.
func (e *entry) refuse(reason string, others []hostReport) {
	e.WasReported, e.isRefused = e.isReported(), e.Location.Status != directory.Located
	e.Location.Status, e.Location.Reason = directory.Conflict, reason
	current := hostsOf(e.Location.Report.Addresses)
	if !e.WasReported {
		current = hostsOfPorts(e.Published)
	}
	if slices.ContainsFunc(others, func(r hostReport) bool { return r.GUID != "" && overlap(current, hostsOf(r.Addresses)) }) {
		e.Location.Report, e.Location.Server, e.WasReported, e.isRefused = directory.Report{}, "", true, true
	}
}

// refusals returns an error for each pool that the node cannot use because another pool has its name.
func (t *Table) refusals(scope Scope) error {
	var all []error
	var last string
	for _, key := range sortedKeys(t.entries) {
		if e := t.entries[key]; e.isRefused && scope.Has(key.Pool) && key.Pool != last {
			all, last = append(all, directory.PoolError(key.Pool, e.refusalError())), key.Pool
		}
	}
	return errors.Join(all...)
}

func (e entry) refusalError() error {
	return fault.New(fault.Unavailable, "cannot follow pool %s: %s", e.Pool, e.Location.Reason)
}

func logLocation(log logrus.FieldLogger, e entry) {
	log = log.WithFields(logrus.Fields{"pool": e.Pool, "protocol": e.Protocol})
	switch l := e.Location; l.Status {
	case directory.Located:
		log.WithFields(logrus.Fields{"host": l.Report.Host, "addresses": l.Report.Addresses}).Info("the node has located the pool")
	case directory.Nowhere:
		log.WithField("reason", l.Reason).Warn("no host serves the pool; I/O waits")
	case directory.Unknown:
		log.WithField("reason", l.Reason).Info("the location of the pool is unknown; volumes keep their last addresses")
	case directory.Conflict:
		log.WithField("reason", l.Reason).Error("several pools or hosts claim the pool's name; volumes do not follow")
	}
}
