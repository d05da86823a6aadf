// Package specs keeps the books of Kubernetes' External Storage suite: which specs exist, which run next, and how they ended.
// It starts no process.
package specs

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Prefix starts the name of each spec of the suite.
const Prefix = "External Storage"

// A Spec is one test of the suite for one protocol.
type Spec struct {
	Protocol string
	Name     string // without the prefix and the driver's name
}

// ID returns a short name that is valid in a path and stays the same between runs.
func (s Spec) ID() string {
	return fmt.Sprintf("%s-%s-%s", s.Protocol, s.Group(), s.hash())
}

func (s Spec) hash() string { return fmt.Sprintf("%.5x", sha256.Sum256([]byte(s.Name))) }

// Group returns the word after the test pattern, such as subPath.
func (s Spec) Group() string {
	_, rest, _ := strings.Cut(s.Name, "] ")
	group, _, _ := strings.Cut(rest, " ")
	return group
}

// Focus returns the value of -ginkgo.focus that selects only this spec.
func (s Spec) Focus() string { return `\] ` + regexp.QuoteMeta(s.Name) + "$" }

// String returns the text that exclusions and filters match.
func (s Spec) String() string { return s.Protocol + " " + s.Name }

// reported is a spec in Ginkgo's JSON report.
type reported struct {
	ContainerHierarchyTexts []string
	LeafNodeText            string
	State                   string
	Failure                 struct{ Message string }
}

// parse returns the suite's specs in a report, by name.
func parse(report []byte) (map[string]reported, error) {
	var suites []struct{ SpecReports []reported }
	if err := json.Unmarshal(report, &suites); err != nil {
		return nil, fmt.Errorf("cannot read the suite's report: %w", err)
	}
	found := map[string]reported{}
	for _, suite := range suites {
		for _, r := range suite.SpecReports {
			if len(r.ContainerHierarchyTexts) < 2 || !strings.HasPrefix(r.ContainerHierarchyTexts[0], Prefix) {
				continue
			}
			// Ginkgo omits empty texts from the name that a focus must match.
			texts := slices.DeleteFunc(append(r.ContainerHierarchyTexts[1:], r.LeafNodeText), func(text string) bool { return text == "" })
			name := strings.Join(texts, " ")
			if _, twice := found[name]; twice {
				return nil, fmt.Errorf("two specs have the name %q", name)
			}
			found[name] = r
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the suite's report has no spec of %s", Prefix)
	}
	return found, nil
}

// List returns the specs in the JSON report of a dry run, in no particular order.
func List(protocol string, report []byte) ([]Spec, error) {
	found, err := parse(report)
	var list []Spec
	for name := range found {
		list = append(list, Spec{protocol, name})
	}
	return list, err
}

// Outcome returns the spec's state and the reason for it from the JSON report of a run. It fails if the spec did not run.
func (s Spec) Outcome(report []byte) (State, string, error) {
	found, err := parse(report)
	if err != nil {
		return "", "", err
	}
	switch r := found[s.Name]; {
	case r.State == "passed":
		return Passed, "", nil
	case r.State == "skipped" && r.Failure.Message != "": // a spec outside the focus is skipped without a message
		return Skipped, r.Failure.Message, nil
	case r.State == "failed", r.State == "panicked", r.State == "timedout":
		return Failed, r.Failure.Message, nil
	default:
		return "", "", fmt.Errorf("%s did not run to its end: its state is %q", s, r.State)
	}
}
