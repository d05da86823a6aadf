package main

import (
	"encoding/json"
	"fmt"
	"text/tabwriter"
	"time"
)

// table prints the standing of each piece, and a summary.
func (q qualifier) table() error {
	all, err := q.standings()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(q.out.Writer(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PIECE\tCORE\tRESULT\tINPUTS\tFAILURES\tTAKES\tRAN AT\tREASON")
	for _, s := range all {
		core, inputs, takes := "-", "-", "-"
		if s.isCore() {
			core = "core"
		}
		if s.isCurrent {
			inputs = "current"
		} else if s.last.State != notRun {
			inputs = "earlier"
		}
		if duration, isMeasured := s.history.duration(); isMeasured {
			takes = duration.String()
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%.12s\t%s\n",
			s.name, core, s.last.State, inputs, s.history.failures(q.version), takes, s.last.Commit, s.last.Reason)
	}
	fmt.Fprintf(w, "%s%s\nLogs of this machine's runs: %s\n", q.summary(all), timeLeft(all), q.logsDir())
	return w.Flush()
}

func (q qualifier) summary(all []standing) string {
	var passes, currentPasses, core, currentCore int
	for _, s := range all {
		if s.isCore() {
			core++
		}
		if s.last.State != passed {
			continue
		}
		passes++
		if s.isCurrent {
			currentPasses++
		}
		if s.isCurrent && s.isCore() {
			currentCore++
		}
	}
	return fmt.Sprintf("Version %s has passed %d of %d pieces, %d of them with the current inputs. The core has %d of %d current passes.",
		q.version, passes, len(all), currentPasses, currentCore, core)
}

// timeLeft returns a line with the duration of the pieces that must still run, if there are any.
func timeLeft(all []standing) string {
	var open, unmeasured int
	var total time.Duration
	for _, s := range all {
		if s.isDone {
			continue
		}
		open++
		duration, isMeasured := s.history.duration()
		total += duration
		if !isMeasured {
			unmeasured++
		}
	}
	if open == 0 {
		return ""
	}
	minutes := int(total.Round(time.Minute).Minutes())
	text := fmt.Sprintf("\nPieces left: %d, for %dh%02dm with one job", open, minutes/60, minutes%60)
	if unmeasured > 0 {
		text += fmt.Sprintf(", not counting %d without a measured duration", unmeasured)
	}
	return text + "."
}

// printNames prints the matrix of .github/workflows/qualify.yaml.
func (q qualifier) printNames() error {
	var names []string
	for _, p := range q.pieces {
		if !p.isByHand {
			names = append(names, p.name)
		}
	}
	return json.NewEncoder(q.out.Writer()).Encode(names)
}
