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
	pieces []piece
	limit  time.Duration
	// deadline is the time by which a piece must be expected to end. If it is zero, all pieces start.
	deadline              time.Time
	jobs                  int
	tree, commit, version string
	checkout              *inputs.Checkout
	// results is in the user's checkout, also for a job.
	results *resultsFile
	// dir holds the prepared disks, the clones of the jobs, and the last log of each piece.
	dir       string
	out       *log.Logger
	startOnly bool
}

// readTree sets the commit, the version and the checkout.
func (q *qualifier) readTree() (err error) {
	version, err := os.ReadFile(filepath.Join(q.tree, "pkg/base/version/VERSION"))
	if err != nil {
		return err
	}
	q.version = strings.TrimSpace(string(version))
	if q.commit, err = git(q.tree, "rev-parse", "HEAD"); err == nil {
		q.checkout, err = inputs.Read(q.tree)
	}
	return err
}

// qualify runs the named pieces, or else those that are not done. It continues after a failed piece.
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
	return q.runPieces(ctx, pending)
}

func (q qualifier) runPieces(ctx context.Context, pending []standing) (err error) {
	if err := os.Mkdir(q.tempDir(), 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(q.tempDir())) }()
	jobs, err := q.newJobs()
	if err != nil {
		return err
	}
	var fitting []piece
	for _, s := range pending {
		if q.fits(s) {
			fitting = append(fitting, s.piece)
		}
	}
	if len(fitting) > 0 {
		if err := jobs[0].buildTools(ctx, fitting); err != nil {
			return err
		}
	}
	return recordAll(ctx, jobs, pending)
}

// fits returns whether a piece that starts now is expected to end by the deadline.
func (q qualifier) fits(s standing) bool {
	duration, isMeasured := s.history.duration()
	if !isMeasured {
		duration = unmeasuredDuration
	}
	return q.deadline.IsZero() || duration <= time.Until(q.deadline)
}

// pending returns the named pieces, or else those that are not done. Those that have not run come first, because a
// fix for what they find outdates the other passes again. Failed ones come last, so that short runs reach every piece.
func (q qualifier) pending(names []string) ([]standing, error) {
	all, err := q.standings()
	if err != nil {
		return nil, err
	}
	var pending []standing
	for _, name := range unique(names) {
		i := slices.IndexFunc(all, func(s standing) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("the piece %q is unknown: `make qualify-table` lists the names", name)
		}
		pending = append(pending, all[i])
	}
	if len(names) > 0 {
		return pending, nil
	}
	for _, state := range []string{notRun, passed, failed} {
		for _, s := range all {
			if !s.isDone && s.last.State == state {
				pending = append(pending, s)
			}
		}
	}
	return pending, nil
}

// hiddenFile matches a file that is skipped or assumed to be unchanged. See -v in git-ls-files(1).
var hiddenFile = regexp.MustCompile(`(?m)^[Sa-z] (.*)`)

// checkTree returns an error if a result would not describe the commit.
func (q qualifier) checkTree() error {
	if q.startOnly {
		return nil
	}
	head, headErr := git(q.tree, "rev-parse", "HEAD")
	changes, err := git(q.tree, "status", "--porcelain", "--untracked-files=normal", "--", ":!"+resultsPath)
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
	if err := os.MkdirAll(q.logsDir(), 0o755); err != nil {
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
