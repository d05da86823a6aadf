package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/lab/inputs"
)

// qualifier runs pieces on one commit.
type qualifier struct {
	pieces       []piece
	limit        time.Duration
	jobs         int
	tree, commit string
	checkout     *inputs.Checkout
	// dir holds the prepared disks, the clones of the jobs, and the last result of each piece.
	dir       string
	out       *log.Logger
	startOnly bool
}

// readTree sets the commit and the checkout.
func (q *qualifier) readTree() (err error) {
	if q.commit, err = git(q.tree, "rev-parse", "HEAD"); err == nil {
		q.checkout, err = inputs.Read(q.tree)
	}
	return err
}

// qualify runs the named pieces, or else those that have not passed. It continues after a failed piece.
func (q qualifier) qualify(ctx context.Context, names []string) (err error) {
	if err := q.checkTree(); err != nil {
		return err
	}
	lock, err := q.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	pending, err := q.pending(names)
	if err != nil {
		return err
	}
	// A killed run leaves its guests and their disks behind.
	if err := errors.Join(endMarked(q.mark()), os.RemoveAll(q.tempDir())); err != nil {
		return err
	}
	if !q.startOnly {
		defer func() { err = errors.Join(err, q.table()) }()
	}
	if len(pending) == 0 {
		return nil
	}
	if err := q.runPieces(ctx, pending); err != nil || q.startOnly {
		return err
	}
	return q.checkPassed(names)
}

// checkPassed returns an error unless the named pieces, or else all, have a pass that still holds.
// A pass can be outdated at once, such as after a new build of an image during the run.
func (q qualifier) checkPassed(names []string) error {
	for _, p := range q.pieces {
		if len(names) > 0 && !slices.Contains(names, p.name) {
			continue
		}
		if r, err := q.load(p); err != nil {
			return err
		} else if r.State != passed {
			return fmt.Errorf("%s is %s, because its inputs differ from those that it ran with: run it again", p.name, r.State)
		}
	}
	return nil
}

func (q qualifier) runPieces(ctx context.Context, pending []piece) (err error) {
	if err := os.Mkdir(q.tempDir(), 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(q.tempDir())) }()
	jobs, err := q.newJobs()
	if err != nil {
		return err
	}
	if err := jobs[0].buildTools(ctx, pending); err != nil {
		return err
	}
	failures, err := recordAll(ctx, jobs, pending)
	if err != nil {
		return err
	}
	if len(failures) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failures, " "))
	}
	return nil
}

// pending puts failed pieces last, so that repeated short runs reach every piece.
func (q qualifier) pending(names []string) ([]piece, error) {
	var first, last []piece
	for _, name := range unique(names) {
		i := slices.IndexFunc(q.pieces, func(p piece) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("the piece %q is unknown: `make qualify-table` lists the names", name)
		}
		first = append(first, q.pieces[i])
	}
	if len(names) > 0 {
		return first, nil
	}
	for _, p := range q.pieces {
		switch r, err := q.load(p); {
		case err != nil:
			return nil, err
		case r.State == failed:
			last = append(last, p)
		case r.State != passed:
			first = append(first, p)
		}
	}
	return append(first, last...), nil
}

// record runs a piece and stores its result. An error means that there is no result.
func (j job) record(ctx context.Context, p piece) (result, error) {
	r, suffix := result{State: passed}, ".log"
	if j.startOnly {
		r.State, suffix = started, ".start.log"
	} else if err := os.RemoveAll(j.file(p, ".json")); err != nil { // an earlier pass must not outlast its log
		return r, err
	}
	output, err := os.Create(j.file(p, suffix))
	if err != nil {
		return r, err
	}
	defer output.Close()
	if r.Roots, err = j.disks(p, systemdRoots); err != nil {
		return r, err
	}
	j.out.Printf("%s: running, see %s", p.name, output.Name())
	if r.Took, r.Fingerprint, err = j.play(ctx, p, output); err != nil {
		r.State, r.Reason = failed, strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if err := errors.Join(context.Cause(ctx), j.checkTree(), j.keepClusterLogs(p)); err != nil {
		return r, err
	}
	j.out.Printf("%s: %s after %s %s", p.name, r.State, r.Took.Round(time.Second), r.Reason)
	if j.startOnly {
		return r, nil
	}
	return r, j.store(p, r)
}

// keepClusterLogs moves the logs of test/k8s beside the piece's result, because the next cluster would remove them.
func (j job) keepClusterLogs(p piece) error {
	if j.startOnly {
		return nil // the checkout is the user's
	}
	if err := os.RemoveAll(j.file(p, ".logs")); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(j.tree, "build/k8s/run/logs"), j.file(p, ".logs")); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// hiddenFile matches a file that is skipped or assumed to be unchanged. See -v in git-ls-files(1).
var hiddenFile = regexp.MustCompile(`(?m)^[Sa-z] (.*)`)

// checkTree returns an error if a result would not describe the commit.
func (q qualifier) checkTree() error {
	if q.startOnly {
		return nil
	}
	head, headErr := git(q.tree, "rev-parse", "HEAD")
	changes, err := git(q.tree, "status", "--porcelain", "--untracked-files=normal")
	files, filesErr := git(q.tree, "ls-files", "-v")
	switch err = errors.Join(err, headErr, filesErr); {
	case err != nil:
		return err
	case head != q.commit:
		return fmt.Errorf("the checkout %q is at another commit now: start the run again", q.tree)
	case hiddenFile.MatchString(files):
		return fmt.Errorf("git ignores changes of %s in this checkout: qualify in a full clone", hiddenFile.FindStringSubmatch(files)[1])
	case changes != "":
		return fmt.Errorf("the checkout %q has changes: commit or remove them\n%s", q.tree, changes)
	}
	return nil
}

// lock excludes other runs, which would share the prepared disks and starve the guests.
func (q qualifier) lock() (*os.File, error) {
	if err := os.MkdirAll(q.resultsDir(), 0o755); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(q.dir, "lock"))
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock %s, which another run may hold: %w", file.Name(), err), file.Close())
	}
	return file, nil
}
