package nfsd

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// commitTimeout limits one batch of jobs. A batch can wait for exportfs, which may block on
// DNS.
const commitTimeout = time.Minute

// job is a pending change to one volume's entries in mountd's table. The volume's export
// file is already up to date.
type job struct {
	source string
	// drop lists the clients that lose access. add lists the clients that gain access or get new
	// options. keep lists the clients whose access does not change.
	drop      []string
	add, keep []client
	// reread asks for exportfs -r, which reads all export files.
	reread bool

	done chan struct{}
	err  error
}

// commit queues a job and waits until mountd's table and the kernel's caches reflect it.
// Concurrent jobs form a batch, which rewrites the table once.
func (e *Exporter) commit(ctx context.Context, j *job) error {
	j.done = make(chan struct{})
	e.mu.Lock()
	e.jobs = append(e.jobs, j)
	if !e.working {
		e.working = true
		go e.runJobs()
	}
	e.mu.Unlock()
	select {
	case <-j.done:
		return j.err
	case <-ctx.Done():
	}
	e.mu.Lock()
	i := slices.Index(e.jobs, j)
	if i >= 0 {
		e.jobs = slices.Delete(e.jobs, i, i+1)
	}
	e.mu.Unlock()
	if i < 0 {
		<-j.done // Wait for the running job, so that the caller does not unlock the volume early.
	}
	return ctx.Err()
}

// runJobs runs batches of jobs until the queue is empty.
func (e *Exporter) runJobs() {
	for {
		e.mu.Lock()
		jobs := e.jobs
		e.jobs, e.working = nil, len(jobs) > 0
		e.mu.Unlock()
		if len(jobs) == 0 {
			return
		}
		err := e.runBatch(jobs)
		e.cachesCurrent.Store(err == nil)
		for _, j := range jobs {
			j.err = err
			close(j.done)
		}
	}
}

// runBatch changes mountd's table and then the kernel's caches.
func (e *Exporter) runBatch(jobs []*job) error {
	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()
	if slices.ContainsFunc(jobs, func(j *job) bool { return j.reread }) {
		// exportfs flushes the caches. Avoid two flushes in one second; see flush.go.
		e.caches.waitForNextSecond(ctx)
		_, err := e.run.Run(ctx, run.Cmd{Tool: "exportfs", Args: []string{"-r"}})
		return err
	}
	// A client's earlier handles must be gone before mountd's table admits that client again.
	if cause := e.expireHandles(jobs); cause != nil {
		if err := e.flushAfter(ctx, cause); err != nil {
			return err
		}
	}
	newClient, err := editTables(ctx, e.settings.recent(), jobs)
	if err != nil {
		return err
	}
	current := e.cachesCurrent.Load()
	if newClient || !current {
		if err := e.caches.flush(addressCache); err != nil {
			return err
		}
	}
	if !current {
		return e.flushAfter(ctx, nil)
	}
	if err := e.expire(ctx, jobs); err != nil {
		return e.flushAfter(ctx, err)
	}
	return nil
}

// flushAfter flushes the kernel's export caches. cause is the failure to expire single entries, or nil.
func (e *Exporter) flushAfter(ctx context.Context, cause error) error {
	if cause != nil {
		e.log.WithError(cause).Debug("cannot expire single entries of the kernel's export caches; flushing the caches")
	}
	e.caches.waitForNextSecond(ctx)
	return e.caches.flush(exportCaches()...)
}
