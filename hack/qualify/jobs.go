package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

// recordAll starts the pieces in their order, up to q.jobs at a time, and returns the names of those that have failed.
// Most pieces keep only one core busy, because their guests wait for each other.
func (q qualifier) recordAll(ctx context.Context, pending []piece) ([]string, error) {
	idleTrees, err := q.trees(pending)
	if err != nil {
		return nil, err
	}
	jobs := int64(cap(idleTrees))
	idleJobs := semaphore.NewWeighted(jobs)
	failures := make([]string, len(pending))
	group, running := errgroup.WithContext(ctx)
	for i, p := range pending {
		needed := int64(1)
		if p.isAlone {
			needed = jobs
		}
		if idleJobs.Acquire(running, needed) != nil {
			break // the cause is returned below
		}
		group.Go(func() error {
			job := q
			if !p.isAlone {
				job.tree = <-idleTrees
			}
			r, err := job.record(running, p)
			if err != nil {
				return fmt.Errorf("cannot finish %s: %w", p.name, err) // keeps its job, so that no further piece starts
			}
			if r.State == failed {
				failures[i] = p.name
			}
			if !p.isAlone {
				idleTrees <- job.tree
			}
			idleJobs.Release(needed)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(failures, func(name string) bool { return name == "" }), context.Cause(ctx)
}

// trees returns a checkout for each job. Two pieces cannot share one, because each rewrites bin and build.
// The clones remain until the next run needs them, because a failed cluster test leaves its logs there.
func (q qualifier) trees(pending []piece) (chan string, error) {
	sharing := slices.DeleteFunc(slices.Clone(pending), func(p piece) bool { return p.isAlone })
	count := max(1, min(q.jobs, len(sharing)))
	if q.startOnly {
		count = 1 // the checkout may have changes, which a clone would lack
	}
	trees := make(chan string, count)
	trees <- q.tree
	for len(trees) < count {
		clone := filepath.Join(q.dir, fmt.Sprint("job-", len(trees)+1))
		if err := q.cloneTo(clone); err != nil {
			return nil, err
		}
		trees <- clone
	}
	return trees, nil
}

// cloneTo replaces dir with a checkout of the commit.
func (q qualifier) cloneTo(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if _, err := git(q.tree, "clone", "--quiet", "--no-checkout", ".", dir); err != nil {
		return err
	}
	_, err := git(dir, "checkout", "--quiet", "--detach", q.commit)
	return err
}
