package specs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// A State is how a spec ended.
type State string

// The states of a spec that ran. A spec skips itself if it does not apply.
const (
	Passed  State = "passed"
	Failed  State = "failed"
	Skipped State = "skipped"
)

// A Result describes the last run of a spec.
type Result struct {
	Spec
	State    State
	Reason   string `json:",omitempty"`
	Revision string // of Tarn
	Failures int    // of all runs, so that a later pass does not hide them
}

// Results is a directory with a JSON file for each spec that has run, and the log of each failure.
type Results string

func (d Results) path(s Spec) string { return filepath.Join(string(d), s.ID()+".json") }

// Read returns the results of those specs that have run.
func (d Results) Read(list ...Spec) (map[Spec]Result, error) {
	results := map[Spec]Result{}
	for _, s := range list {
		text, err := os.ReadFile(d.path(s))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var r Result
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s is damaged, so delete it: %w", d.path(s), err)
		}
		results[s] = r
	}
	return results, nil
}

// Record replaces a spec's result atomically, and counts the failures itself. It keeps the log only for a failure.
func (d Results) Record(r Result, log []byte) error {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}
	earlier, err := d.Read(r.Spec)
	if err != nil {
		return err
	}
	r.Failures = earlier[r.Spec].Failures
	if r.State == Failed {
		r.Failures++
		if err := os.WriteFile(filepath.Join(string(d), fmt.Sprintf("%s.%d.log", r.ID(), r.Failures)), log, 0o644); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	temporary := d.path(r.Spec) + ".new"
	if err := os.WriteFile(temporary, text, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, d.path(r.Spec))
}
