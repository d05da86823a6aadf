package procs

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrTimeout means that a read has not returned. For example, a process that calls mmap(2) on a dead NFS server
// holds the lock that its file maps needs (m_start in fs/proc/task_mmu.c).
var ErrTimeout = errors.New("timeout")

// overdue has the names of the reads that have timed out and still wait. Nothing can interrupt them, and each keeps
// a thread. So a retry fails at once, instead of adding another.
var overdue sync.Map

// ticks divides a timeout. A pause of the whole program or machine then uses up only one tick, and cannot pass for a hung process.
const ticks = 10

// bounded returns the result of read, or ErrTimeout. name describes what is read.
func bounded[T any](r Reader, name string, read func() (T, error)) (T, error) {
	var value, zero T
	if _, isOverdue := overdue.Load(name); !isOverdue {
		var err error
		done, ticker := make(chan struct{}), time.NewTicker(r.Timeout/ticks)
		defer ticker.Stop()
		go func() {
			defer close(done)
			value, err = read()
		}()
		for range ticks {
			select {
			case <-done:
				return value, err
			case <-ticker.C:
			}
		}
		overdue.Store(name, done)
		go func() {
			<-done
			overdue.CompareAndDelete(name, done)
		}()
	}
	return zero, fmt.Errorf("cannot read %s: %w", name, ErrTimeout)
}
