package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Severity is the urgency of a problem.
type Severity string

// Hosts send these values to routers. Their alphabetical order puts the worst first.
const (
	Critical Severity = "bad"
	Warning  Severity = "fair"
)

// Label returns the usual word of Prometheus for the severity.
func (s Severity) Label() string {
	if s == Critical {
		return "critical"
	}
	return "warning"
}

// Problem is a state that needs an administrator.
type Problem struct {
	// Subject is also the name of the line in tarn check, such as "pool tank".
	Subject  string   `json:"Subject"`
	Reason   Reason   `json:"Reason"`
	Severity Severity `json:"Level"`
	// Summary has a few words for a heading.
	Summary string `json:"Summary"`
	Message string `json:"Detail"`
	Advice  string `json:"Advice"`
}

// Text returns the message with its advice.
func (p Problem) Text() string { return strings.TrimSuffix(p.Message+": "+p.Advice, ": ") }

// Result is the outcome of one rule for one subject. Its Reason is empty if the rule has found no problem.
type Result struct {
	Problem
	// Key identifies the rule and the subject over time.
	Key string
	// IsUnknown is true if the subject could not be read. An earlier problem has then not ended.
	IsUnknown bool
	// Volume is nil unless the subject is a volume.
	Volume *report.Entry
}

// Results lists causes before their effects.
type Results []Result

// when returns a problem, and whether it exists. The problem has the usual severity and advice of its reason.
func when(exists bool, reason Reason, summary, format string, args ...any) candidate {
	c := candidate{Problem{Reason: reason, Severity: reasons[reason].severity, Summary: summary, Advice: reasons[reason].advice}, exists}
	if exists {
		c.Message = fmt.Sprintf(format, args...)
	}
	return c
}

type candidate struct {
	Problem
	exists bool
}

// rule returns the first of the problems that exists.
func rule(subject string, candidates ...candidate) Result {
	r := Result{Key: subject + " " + string(candidates[0].Reason)}
	if i := slices.IndexFunc(candidates, func(c candidate) bool { return c.exists }); i >= 0 {
		r.Problem = candidates[i].Problem
	}
	r.Subject = subject
	return r
}

// unknownIf discards a result that comes from missing or stale data.
func (r Result) unknownIf(isUnknown bool) Result {
	if isUnknown {
		r.Problem, r.IsUnknown = Problem{Subject: r.Subject}, true
	}
	return r
}

// incompleteIf keeps a problem, but does not trust its absence.
func (r Result) incompleteIf(isIncomplete bool) Result {
	return r.unknownIf(isIncomplete && r.Reason == "")
}

// Message returns the message of the first problem with a reason, or "".
func (l Results) Message(of Reason) string {
	if i := slices.IndexFunc(l, func(r Result) bool { return r.Reason == of }); i >= 0 {
		return l[i].Message
	}
	return ""
}

// Problems returns the problems, worst first. Volumes with the same problem share an entry, so the length
// does not depend on the number of volumes.
func (l Results) Problems() (list []Problem) {
	kind := func(r Result) Problem { return Problem{Reason: r.Reason, Severity: r.Severity} }
	volumes := map[Problem]int{}
	for _, r := range l {
		if r.Volume != nil && r.Reason != "" {
			volumes[kind(r)]++
		}
	}
	for _, r := range l {
		if r.Volume == nil && r.Reason != "" {
			list = append(list, r.Problem)
		} else if n := volumes[kind(r)]; n > 0 {
			delete(volumes, kind(r))
			r.Subject, r.Summary, r.Advice = "volumes", count(n, "volume")+" "+r.Summary, cmp.Or(r.Advice, "see `tarn volumes`")
			if n > 1 {
				r.Message += " (and " + count(n-1, "more volume") + ")"
			}
			list = append(list, r.Problem)
		}
	}
	return worstFirst(list)
}

func worstFirst(list []Problem) []Problem {
	slices.SortStableFunc(list, func(a, b Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return list
}

func count(n int, noun string) string { return fmt.Sprint(n, " ", plural(n, noun)) }

func plural(n int, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}
