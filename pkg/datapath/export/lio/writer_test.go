package lio

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

// C10: every configfs change takes the lock, and the wait respects the caller's deadline.
// With the fake clock, the deadline cannot pass before that wait begins.
func TestOneWriter(t *testing.T) { synctest.Test(t, hasOneWriter) }

func hasOneWriter(t *testing.T) {
	h := fakeHost(t)
	lock := filepath.Join(t.TempDir(), "lock")
	i := h.instanceWith(t, "a", func(c *Config) { c.LockPath = lock })
	v := grants(h.volume(t, 1), chapA)
	release, err := configfs.NewLock(lock).Acquire(t.Context())
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
	defer cancel()
	changes := i.changes(t, func() {
		if err := i.Ensure(ctx, v); !errors.Is(err, fault.Unavailable) {
			t.Errorf("Ensure: %v", err)
		}
		if err := i.Remove(ctx, v.UUID); !errors.Is(err, fault.Unavailable) {
			t.Errorf("Remove: %v", err)
		}
	})
	if len(changes) > 0 {
		t.Errorf("changed without the lock: %v", changes)
	}
	// Reading needs no lock.
	if _, err := i.List(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := i.Sessions(t.Context(), v.UUID); err != nil {
		t.Error(err)
	}
	release()
	i.ensure(t, v)
	// Ensure needs no lock for a correct target, so a reconcile does not delay other calls.
	release, err = configfs.NewLock(lock).Acquire(t.Context())
	must(t, err)
	i.ensure(t, v)
	release()
	i.inject.Observe(func(fakelio.Op) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if release, err := configfs.NewLock(lock).Acquire(ctx); err == nil {
			release()
			t.Error("the lock is free in the middle of Remove")
		}
	})
	i.remove(t, v)
}

func TestACallThatEndsStopsBetweenOperations(t *testing.T) {
	h := fakeHost(t)
	i := h.instance(t, "a")
	v := grants(h.volume(t, 1), chapA)
	ctx, cancel := context.WithCancel(t.Context())
	changes := 0
	i.inject.Observe(func(op fakelio.Op) {
		if op.Name == "read" || op.Name == "list" {
			return
		}
		if changes++; changes == 5 {
			cancel()
		}
	})
	if err := i.Ensure(ctx, v); !errors.Is(err, context.Canceled) {
		t.Errorf("Ensure: %v", err)
	}
	if changes != 5 {
		t.Errorf("%d changes, the caller left after 5", changes)
	}
	i.inject.Observe(nil)
	for _, err := range []error{i.Ensure(ctx, v), i.Remove(ctx, v.UUID)} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("a caller that has left: %v", err)
		}
	}
	if _, err := i.List(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("List: %v", err)
	}
	i.remove(t, v)
}
