package overview

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxRows limits each table, so that a large installation fits on one screen too.
const maxRows = 5

// Screen writes an Overview as text. It escapes all of it for a terminal.
type Screen struct {
	// IsWide shows all rows, and the remedies. HasRemedies shows only the remedies.
	IsWide, HasRemedies bool
	// IsPartial is true if a host or a pool could not be read. The caller prints that error after the text.
	IsPartial bool
	// Unread has a sentence for each other source that could not be read.
	Unread []string
}

// Print writes the problems, the tables and the totals.
func (s Screen) Print(w io.Writer, o Overview) error {
	n, where := o.Claims, ""
	if s.IsPartial {
		where = " in the readable pools"
	}
	totals := fmt.Sprintf("Claims%s: %d. With snapshots: %d. With a backup: %d. With a standby: %d.", where, n.Total, n.WithSnapshots, n.WithBackup, n.WithStandby)
	return printParts(w, s.problemRows(o.Problems), s.unreadRows(), s.cut(hostRows(o.Hosts)), s.cut(poolRows(o.Pools)), s.cut(restoreRows(o.Hosts)),
		s.cut(replacementRows(o.Replacements)), [][]string{{totals}})
}

// PrintProblems writes only the problems, for a caller that has no hosts and pools.
func (s Screen) PrintProblems(w io.Writer, list []Problem) error {
	return printParts(w, s.problemRows(list), s.unreadRows())
}

// printParts aligns the columns of each part, and puts an empty line between two parts.
func printParts(w io.Writer, parts ...[][]string) error {
	var texts []string
	for _, rows := range parts {
		var text strings.Builder
		for _, row := range rows {
			for i, cell := range row {
				row[i] = cmp.Or(terminal.EscapeLine(cell), "-")
			}
			text.WriteString(strings.Join(row, "\t") + "\n")
		}
		if len(rows) > 0 {
			texts = append(texts, text.String())
		}
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if _, err := io.WriteString(t, strings.Join(texts, "\n")); err != nil {
		return err
	}
	return t.Flush()
}

func (s Screen) cut(rows [][]string) [][]string {
	if s.IsWide || len(rows) <= maxRows+1 {
		return rows
	}
	return append(rows[:maxRows], []string{fmt.Sprintf("... and %d more: see -o wide", len(rows)-maxRows)})
}

func (s Screen) problemRows(list []Problem) [][]string {
	switch {
	case len(list) == 0 && s.IsPartial:
		return [][]string{{"The status is incomplete: see the error below."}}
	case len(list) == 0 && len(s.Unread) > 0:
		return [][]string{{"The status is incomplete. The parts that could be read are healthy."}}
	case len(list) == 0:
		return [][]string{{"No problems."}}
	}
	rows := [][]string{{"SEVERITY", "ON", "PROBLEM (-o wide adds the remedy)"}}
	for _, p := range list {
		if s.IsWide || s.HasRemedies {
			rows[0][2], p.Summary = "PROBLEM", p.Summary+": "+p.Message
		}
		rows = append(rows, []string{p.Severity, cmp.Or(p.Host, "router"), p.Summary})
	}
	return s.cut(rows)
}

func (s Screen) unreadRows() (rows [][]string) {
	for _, text := range s.Unread {
		rows = append(rows, []string{"Not read: " + text})
	}
	return rows
}

func hostRows(list []HostRow) [][]string {
	var silent, answering [][]string
	for _, h := range list {
		if h.Error != "" {
			silent = append(silent, []string{h.Name, "unknown", h.Version, ""})
		} else {
			answering = append(answering, []string{h.Name, "up", h.Version, strings.Join(h.Targets, ",")})
		}
	}
	return slices.Concat([][]string{{"HOST", "STATE", "VERSION", "BACKUP TARGETS"}}, silent, answering)
}

// poolRows begins with the pools that are not online, and continues with the fullest.
func poolRows(list []PoolRow) [][]string {
	percent := func(p PoolRow) float64 {
		return 100 * float64(p.UsedBytes) / float64(max(p.UsedBytes+p.AvailableBytes, 1))
	}
	urgency := func(p PoolRow) float64 {
		if p.State != "ONLINE" {
			return 101
		}
		return percent(p)
	}
	rows := [][]string{{"POOL", "HOST", "STATE", "USED", "FREE", "VOLUMES", "IN TRASH"}}
	for _, p := range slices.SortedStableFunc(slices.Values(list), func(a, b PoolRow) int { return cmp.Compare(urgency(b), urgency(a)) }) {
		if p.State == "" {
			rows = append(rows, []string{p.Name, p.Host, "unknown", "", "", "", ""})
			continue
		}
		rows = append(rows, []string{
			p.Name, p.Host, p.State, fmt.Sprintf("%.0f%%", percent(p)), volume.Size(p.AvailableBytes).Rounded(), fmt.Sprint(p.Volumes), fmt.Sprint(p.InTrash),
		})
	}
	return rows
}

func replacementRows(list []Replacement) (rows [][]string) {
	for _, r := range list {
		rows = append(rows, []string{cmp.Or(r.Claim, r.Volume), r.Copy, "repeat `backup restore --replace`, or add --cancel"})
	}
	if len(rows) == 0 {
		return nil
	}
	return append([][]string{{"WAITING REPLACEMENT", "COPY", "NEXT STEP"}}, rows...)
}

func restoreRows(hosts []HostRow) (rows [][]string) {
	for _, h := range hosts {
		for _, r := range h.Restores {
			state := r.Progress.Text
			if !r.Ended.IsZero() {
				state = "ended: repeat it for the result"
			}
			rows = append(rows, []string{r.Command + " --detach", h.Name, state})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return append([][]string{{"RESTORE", "HOST", "PROGRESS"}}, rows...)
}
