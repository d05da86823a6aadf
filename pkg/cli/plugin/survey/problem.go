package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
)

// The reasons appear in JSON, so their values never change. docs/troubleshooting.md explains all of them.
const (
	nodeNotReady     = "NodeNotReady"
	podMissing       = "PodMissing"
	podUnschedulable = "PodUnschedulable"
	imageMissing     = "ImageMissing"
	podNotStarted    = "PodNotStarted"
	podCrashing      = "PodCrashing"
	podNotReady      = "PodNotReady"
)

// The alphabetical order of the severities puts the worst first.
const (
	critical = "critical"
	warning  = "warning"
)

// maxCause limits the characters of a text from Kubernetes or from a pod.
const maxCause = 500

// Problem is a problem of the daemons, or one that a survey has found. Nodes and Pods list all that have the latter.
// Its Host is then the first of Nodes, and its Message describes that node.
type Problem struct {
	overview.Problem
	Nodes []string `json:"nodes,omitempty"`
	Pods  []string `json:"pods,omitempty"`
}

// finding is a problem of one node, pod or workload. node and pod can be empty.
type finding struct {
	node, pod                 string
	severity, reason, summary string
	cause, remedy             string
}

// kind is equal for findings with the same cause.
func (f finding) kind() [4]string {
	if f.reason == imageMissing { // the summary names the image, and the kubelet alternates between two messages
		return [4]string{f.severity, f.reason, f.summary}
	}
	words := strings.FieldsFunc(f.cause, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '.' })
	words = slices.DeleteFunc(words, func(word string) bool {
		isTimeOrAddress := unicode.IsDigit([]rune(word)[0])
		return word == f.node || word == f.pod || isTimeOrAddress
	})
	return [4]string{f.severity, f.reason, f.summary, strings.Join(words, " ")}
}

// merge returns one problem for each kind of finding, so the length does not depend on the number of nodes.
func merge(findings []finding) (list []Problem) {
	index := map[[4]string]int{}
	for _, f := range findings {
		at, isKnown := index[f.kind()]
		if !isKnown {
			at, index[f.kind()] = len(list), len(list)
			message := strings.Trim(clip(f.cause)+": "+f.remedy, ": ")
			list = append(list, Problem{Problem: overview.Problem{Severity: cmp.Or(f.severity, critical), Reason: f.reason, Summary: f.summary, Message: message}})
		}
		p := &list[at]
		p.Host, p.Nodes, p.Pods = cmp.Or(p.Host, f.node), addName(p.Nodes, f.node), addName(p.Pods, f.pod)
	}
	return worstFirst(list)
}

func addName(names []string, name string) []string {
	if name == "" || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func worstFirst(list []Problem) []Problem {
	slices.SortStableFunc(list, func(a, b Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return list
}

// clip shortens a text, and removes its final period, because a remedy follows it.
func clip(text string) string {
	runes := []rune(strings.TrimSuffix(strings.TrimSpace(text), "."))
	if len(runes) > maxCause {
		return string(runes[:maxCause]) + "..."
	}
	return string(runes)
}

// forText returns the problem with its nodes in Host and Message. It lists at most `most` nodes.
func (p Problem) forText(most int) overview.Problem {
	row := p.Problem
	row.Host = cmp.Or(p.Host, "cluster")
	if len(p.Nodes) > 1 {
		others := strings.Join(p.Nodes[1:min(most, len(p.Nodes))], ", ")
		if len(p.Nodes) > most {
			others += fmt.Sprintf(" and %d more", len(p.Nodes)-most)
		}
		row.Host = fmt.Sprintf("%s +%d", p.Host, len(p.Nodes)-1)
		row.Message += " (also on " + others + ")"
	}
	return row
}
