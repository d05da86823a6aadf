package follow

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// reportsOf returns the reports of one pool from the hosts that answered.
func reportsOf(pool string, answers []directory.Answer) (reports []directory.Report) {
	for _, a := range answers {
		for _, r := range a.Reports {
			if a.Err == nil && r.Pool == pool {
				reports = append(reports, r)
			}
		}
	}
	return reports
}

// findStale updates the evidence about the imports, and returns the stale reports by pool.
func (t *Table) findStale(scope Scope, answers []directory.Answer) map[string][]hostReport {
	stale := map[string][]hostReport{}
	for _, a := range answers {
		for _, r := range a.Reports {
			if a.Err != nil || !scope.Has(r.Pool) {
				continue
			}
			t.imports[r.Pool] = t.imports[r.Pool].Observe(reportsOf(r.Pool, answers))
			if t.imports[r.Pool].IsStale(r) {
				stale[r.Pool] = append(stale[r.Pool], hostReport{r, a.Server})
			}
		}
	}
	return stale
}

// hasFailover returns the entry's HasFailover after the given reports of its pool.
func (e entry) hasFailover(reports []directory.Report) bool {
	return len(reports) == 0 && e.HasFailover || slices.ContainsFunc(reports, func(r directory.Report) bool { return r.HasFailover })
}

// importAdvice returns the remedy for a pool that no host serves.
func (e entry) importAdvice() string {
	if e.HasFailover {
		return directory.FailoverAdvice
	}
	return "import the pool on a storage host"
}
