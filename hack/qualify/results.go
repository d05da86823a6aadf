package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"
)

// These are the states of a result. Only the first two are stored.
const (
	passed  = "passed"
	failed  = "FAILED"
	started = "started"
	notRun  = "not run"
)

type result struct {
	State  string        `json:"state"`
	Took   time.Duration `json:"nanoseconds"`
	Reason string        `json:"reason,omitempty"`
}

func (q qualifier) file(p piece, suffix string) string {
	return filepath.Join(q.dir, q.commit, p.name+suffix)
}

func (q qualifier) load(p piece) (result, error) {
	r, path := result{State: notRun}, q.file(p, ".json")
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("cannot read %s: %w", path, err)
	}
	return r, nil
}

func (q qualifier) store(p piece, r result) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.WriteFile(q.file(p, ".new"), text, 0o644); err != nil {
		return err
	}
	return os.Rename(q.file(p, ".new"), q.file(p, ".json"))
}

// table prints the stored results of the commit.
func (q qualifier) table() error {
	w := tabwriter.NewWriter(q.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PIECE\tRESULT\tPLANNED\tTOOK\tREASON")
	passes, total := 0, time.Duration(0)
	for _, p := range q.pieces {
		r, err := q.load(p)
		if err != nil {
			return err
		}
		took := "-"
		if r.State != notRun {
			took = r.Took.Round(time.Second).String()
		}
		if r.State == passed {
			passes++
		}
		total += r.Took
		fmt.Fprintf(w, "%s\t%s\t%dm\t%s\t%s\n", p.name, r.State, p.minutes, took, r.Reason)
	}
	fmt.Fprintf(w, "Commit %.12s has passed %d of %d pieces in %s.\nLogs: %s\n",
		q.commit, passes, len(q.pieces), total.Round(time.Second), filepath.Join(q.dir, q.commit))
	return w.Flush()
}
