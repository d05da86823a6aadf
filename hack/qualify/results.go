package main

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tarn-csi/tarn/test/lab/inputs"
)

// These are the states of a result. Only the first two are stored.
const (
	passed  = "passed"
	failed  = "FAILED"
	started = "started"
	notRun  = "not run"
	// outdated means that an input has changed since the last run.
	outdated = "outdated"
)

type result struct {
	State  string        `json:"state"`
	Took   time.Duration `json:"nanoseconds"`
	Reason string        `json:"reason,omitempty"`
	// Commit is where the piece ran. The result holds for each commit with the same Fingerprint.
	Commit      string `json:"commit"`
	Fingerprint string `json:"fingerprint"`
	// Roots identifies the root disks with systemd that existed before or after the run, one on each line. They are not part
	// of Fingerprint, because later pieces build further ones.
	Roots string `json:"roots,omitempty"`
}

// runner is an input of every piece, because it sets the environment and checks the proofs.
//
//go:embed process.go
var runner string

func (q qualifier) resultsDir() string { return filepath.Join(q.dir, "results") }

func (q qualifier) file(p piece, suffix string) string {
	return filepath.Join(q.resultsDir(), p.name+suffix)
}

// fingerprint returns a hash of everything that the result of a piece depends on.
func (q qualifier) fingerprint(p piece) (string, error) {
	files, err := q.checkout.Hash(p.packages...)
	if err != nil {
		return "", err
	}
	images, err := q.disks(p, "root.ext4") // see hack/vm/image
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, files, runner, runtime.Version(), p.tools, p.target, p.proofs, p.images, images))), err
}

// systemdRoots matches the disks of hack/vm/systemd-root.
const systemdRoots = "systemd-*.ext4"

var escapeGlob = strings.NewReplacer(`\`, `\\`, "[", `\[`, "*", `\*`, "?", `\?`).Replace

// disks identifies the files that match a pattern in the directories of a piece's images.
func (q qualifier) disks(p piece, pattern string) (all string, _ error) {
	for _, name := range p.images {
		build, err := inputs.Images(filepath.Join(escapeGlob(filepath.Dir(q.dir)), "vm-"+name+"-*", pattern))
		if err != nil {
			return "", err
		}
		all += build
	}
	return all, nil
}

// load returns the last result of a piece.
func (q qualifier) load(p piece) (r result, _ error) {
	path := q.file(p, ".json")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return result{State: notRun}, nil
	}
	if err = cmp.Or(err, json.Unmarshal(text, &r)); err != nil {
		return r, fmt.Errorf("cannot read %s: %w", path, err)
	}
	current, err := q.fingerprint(p)
	roots, rootsErr := q.disks(p, systemdRoots)
	isGone := func(root string) bool { return !strings.Contains(roots, root) }
	if current != r.Fingerprint || slices.ContainsFunc(strings.SplitAfter(r.Roots, "\n"), isGone) {
		r.State, r.Reason = outdated, ""
	}
	return r, errors.Join(err, rootsErr)
}

func (q qualifier) store(p piece, r result) error {
	roots, err := q.disks(p, systemdRoots)
	if err != nil {
		return err
	}
	r.Commit, r.Roots = q.commit, r.Roots+roots
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.WriteFile(q.file(p, ".new"), text, 0o644); err != nil {
		return err
	}
	return os.Rename(q.file(p, ".new"), q.file(p, ".json"))
}

// table prints the results that hold for the checkout.
func (q qualifier) table() error {
	w := tabwriter.NewWriter(q.out.Writer(), 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PIECE\tRESULT\tPLANNED\tTOOK\tREASON\tRAN AT")
	var open []piece
	total := time.Duration(0)
	for _, p := range q.pieces {
		r, err := q.load(p)
		if err != nil {
			return err
		}
		planned, took := "-", "-"
		if p.minutes != unmeasured {
			planned = fmt.Sprint(p.minutes, "m")
		}
		if r.State != notRun {
			took = r.Took.Round(time.Second).String()
		}
		if r.State == passed {
			total += r.Took
		} else {
			open = append(open, p)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%.12s\n", p.name, r.State, planned, took, r.Reason, r.Commit)
	}
	fmt.Fprintf(w, "This checkout of %.12s has passed %d of %d pieces in %s.%s\nLogs: %s\n",
		q.commit, len(q.pieces)-len(open), len(q.pieces), total.Round(time.Second), timeLeft(open), q.resultsDir())
	return w.Flush()
}

// timeLeft returns a sentence with the planned duration of the pieces that have not passed, if there are any.
func timeLeft(open []piece) string {
	if len(open) == 0 {
		return ""
	}
	minutes, unknown := 0, 0
	for _, p := range open {
		minutes += p.minutes
		if p.minutes == unmeasured {
			unknown++
		}
	}
	text := fmt.Sprintf(" The rest is planned for %dh%02dm with one job", minutes/60, minutes%60)
	if unknown > 0 {
		text += fmt.Sprintf(", not counting %d without a measured duration", unknown)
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
