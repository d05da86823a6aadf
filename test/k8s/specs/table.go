package specs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// counts holds one row of the table.
type counts struct{ passed, failed, skipped, excluded, notRun int }

// Table returns the counts for each protocol and the reasons for specs that did not run, in the Markdown of the testing page.
// It also names each spec that has ever failed.
func Table(all []Spec, results map[Spec]Result) string {
	rows, reasons, revisions := map[string]counts{}, map[string]int{}, map[string]bool{}
	var failures []string
	for _, s := range all {
		row, r := rows[s.Protocol], results[s]
		switch {
		case s.exclusion() != "":
			row.excluded++
			reasons["Left out | "+s.exclusion()]++
			r = Result{}
		case r.State == Passed:
			row.passed++
		case r.State == Failed:
			row.failed++
		case r.State == Skipped:
			row.skipped++
			reasons["Skipped | `"+s.Group()+"`: "+strings.TrimRight(strings.TrimSuffix(r.Reason, "skipping"), " -")]++
		default:
			row.notRun++
		}
		rows[s.Protocol] = row
		if r.State != "" {
			revisions[r.Revision] = true
		}
		if r.Failures > 0 {
			failures = append(failures, fmt.Sprintf("- %s: %s in its last run, failures: %d. %s\n", s.ID(), r.State, r.Failures, s.Name))
		}
	}
	var b strings.Builder
	b.WriteString("| Protocol | Passed | Failed | Skipped | Left out | Not run |\n|---|---|---|---|---|---|\n")
	for _, protocol := range slices.Sorted(maps.Keys(rows)) {
		row := rows[protocol]
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d |\n", protocol, row.passed, row.failed, row.skipped, row.excluded, row.notRun)
	}
	b.WriteString("\n| Specs | State | Reason |\n|---|---|---|\n")
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		fmt.Fprintf(&b, "| %d | %s |\n", reasons[reason], reason)
	}
	fmt.Fprintf(&b, "\nTested revisions: %s\n", strings.Join(slices.Sorted(maps.Keys(revisions)), ", "))
	slices.Sort(failures)
	return b.String() + strings.Join(failures, "")
}
