package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"
)

// resultsPath is the file of the checkout that keeps the results. No piece imports this package, so it is no input.
const resultsPath = "hack/qualify/results.json"

// These are the states of a result. Only the first two are stored.
const (
	passed  = "passed"
	failed  = "FAILED"
	started = "started"
	notRun  = "not run"
)

// result describes a run of a piece that has come to its end.
type result struct {
	State   string `json:"state"`
	Reason  string `json:"reason,omitempty"`
	Seconds int    `json:"seconds"`
	// Version is the product's version at Commit.
	Version string `json:"version"`
	Commit  string `json:"commit"`
	// Inputs is the key of the piece's inputs. The result is current for each commit with the same key.
	Inputs string `json:"inputs"`
	// Systems names the programs that the checkout does not determine, such as the guests' kernel.
	Systems []string `json:"systems"`
}

func (r result) took() time.Duration { return time.Duration(r.Seconds) * time.Second }

// history holds a piece's last pass, and its failures with the version of its last run. The oldest comes first.
type history []result

// with returns the history after a further run. A pass never hides a failure of the same version.
func (h history) with(next result) history {
	kept := slices.DeleteFunc(slices.Clone(h), func(old result) bool {
		if old.State == passed {
			return next.State == passed
		}
		return old.Version != next.Version
	})
	return append(kept, next)
}

// last returns the last result, if it is one of that version.
func (h history) last(version string) result {
	if len(h) == 0 || h[len(h)-1].Version != version {
		return result{State: notRun}
	}
	return h[len(h)-1]
}

func (h history) failures(version string) (count int) {
	for _, r := range h {
		if r.State == failed && r.Version == version {
			count++
		}
	}
	return count
}

// duration returns the time that the last pass took, with any version. A failure ends too early to tell.
func (h history) duration() (_ time.Duration, isMeasured bool) {
	i := slices.IndexFunc(h, func(r result) bool { return r.State == passed })
	if i < 0 {
		return 0, false
	}
	return h[i].took(), true
}

// resultsFile holds the history of each piece, by its name.
type resultsFile struct {
	path string
	// writing separates the jobs of a run.
	writing sync.Mutex
}

func (f *resultsFile) read() (map[string]history, error) {
	all := map[string]history{}
	text, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", f.path, err)
	}
	return all, nil
}

// add stores a result. It reads the file anew, so that results which git has brought during the run stay.
func (f *resultsFile) add(name string, r result) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	all, err := f.read()
	if err != nil {
		return err
	}
	all[name] = all[name].with(r)
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(f.path+".new", append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(f.path+".new", f.path)
}
