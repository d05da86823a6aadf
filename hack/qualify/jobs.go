package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"
)

// job runs one piece at a time. Its tree is its own clone of the commit, because each piece rewrites bin and build,
// and because an edit in the user's checkout must not reach a running piece.
type job struct {
	qualifier
	// temp holds the disks and sockets of the running piece.
	temp string
}

// tempDir returns the parent of the jobs' temporary directories. Its name is short, because it will hold Unix sockets,
// and the same in each run, so that the next run finds the disks of a killed one. /tmp could be in memory.
func (q qualifier) tempDir() string {
	return fmt.Sprintf("/var/tmp/q%08x", crc32.ChecksumIEEE([]byte(q.dir)))
}

// newJobs replaces the clones of the last run.
func (q qualifier) newJobs() (jobs []job, _ error) {
	if q.startOnly { // the checkout may have changes, which a clone would lack
		return []job{{q, filepath.Join(q.tempDir(), "1")}}, nil
	}
	for i := range q.jobs {
		number := strconv.Itoa(i + 1)
		j := job{q, filepath.Join(q.tempDir(), number)}
		j.tree = filepath.Join(q.dir, "job-"+number)
		if err := q.cloneTo(j.tree); err != nil {
			return nil, err
		}
		if err := j.readTree(); err != nil { // a result gets the hash of the files that have run
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// cloneTo replaces dir with a checkout of the commit.
func (q qualifier) cloneTo(dir string) error {
	repository, err := git(q.tree, "rev-parse", "--path-format=absolute", "--git-common-dir")
	if err != nil {
		return err
	}
	source, err := os.Stat(repository)
	if err != nil {
		return err
	}
	if old, err := os.Stat(filepath.Join(dir, ".git")); err == nil && os.SameFile(source, old) {
		return fmt.Errorf("each run replaces %s: fetch your changes into another clone, and qualify there", dir)
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if _, err := git(q.tree, "clone", "--quiet", "--no-checkout", ".", dir); err != nil {
		return err
	}
	_, err = git(dir, "checkout", "--quiet", "--detach", q.commit)
	return err
}

// recordAll gives the pieces to the jobs in their order, and omits those that no longer fit. It returns nil if all have passed.
// If a piece ends without a result, the running pieces finish, but no further one starts.
func recordAll(ctx context.Context, jobs []job, pending []standing) error {
	idle := make(chan job, len(jobs))
	for _, j := range jobs {
		idle <- j
	}
	slots := semaphore.NewWeighted(int64(len(jobs)))
	starting, stopStarting := context.WithCancel(ctx)
	defer stopStarting()
	failures, errs := make([]string, len(pending)), make([]error, len(pending))
	var running sync.WaitGroup
	var omitted []string
	for i, s := range pending {
		p := s.piece
		if !jobs[0].fits(s) { // no job must wait for a piece that cannot start
			omitted = append(omitted, p.name)
			continue
		}
		needed := int64(1)
		if p.isAlone {
			needed = int64(len(jobs))
		}
		if slots.Acquire(starting, needed) != nil {
			break // the cause is returned below
		}
		if !jobs[0].fits(s) {
			omitted = append(omitted, p.name)
			slots.Release(needed)
			continue
		}
		running.Go(func() {
			defer slots.Release(needed)
			j := jobs[0] // all jobs are idle for a piece that runs alone
			if !p.isAlone {
				j = <-idle
				defer func() { idle <- j }()
			}
			if r, err := j.record(ctx, p); err != nil {
				errs[i] = fmt.Errorf("cannot finish %s: %w", p.name, err)
				stopStarting()
			} else if r.State == failed {
				failures[i] = p.name
			}
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	failures = slices.DeleteFunc(failures, func(name string) bool { return name == "" })
	return errors.Join(context.Cause(ctx), listError("failed", failures), listError("not started, for lack of time", omitted))
}

// listError returns an error that names some pieces, or nil if there are none.
func listError(what string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %s", what, strings.Join(names, " "))
}
