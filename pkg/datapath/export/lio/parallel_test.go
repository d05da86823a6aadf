package lio

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

// once calls fn after the first operation with the given name and path.
func (i *instance) once(name, path string, fn func()) {
	var called atomic.Bool
	i.inject.Observe(func(op fakelio.Op) {
		if op.Name == name && op.Path == path && called.CompareAndSwap(false, true) {
			fn()
		}
	})
}

func TestOnlyNewTargetsShareTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fakeHost(t)
		i := h.instance(t, "a")
		old, slow, fresh := grants(h.volume(t, 1), chapA), grants(h.volume(t, 2), chapA), grants(h.volume(t, 3), chapA)
		i.ensure(t, old)
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		created := errors.New("not tried")
		i.once("mkdir", i.pathsFor(slow.UUID).hba, func() {
			created = i.Ensure(within(10*time.Second), fresh)
			if err := i.Ensure(within(50*time.Millisecond), grants(old, chapB)); !errors.Is(err, fault.Unavailable) {
				t.Errorf("a change during a creation: %v", err)
			}
			if err := i.Remove(within(50*time.Millisecond), old.UUID); !errors.Is(err, fault.Unavailable) {
				t.Errorf("a removal during a creation: %v", err)
			}
		})
		i.ensure(t, slow)
		must(t, created)
	})
}

func TestTwoWritersCreateTheSameTarget(t *testing.T) {
	h := fakeHost(t)
	i := h.instance(t, "a")
	v := grants(h.volume(t, 1), chapA)
	other := errors.New("not tried")
	i.once("mkdir", i.pathsFor(v.UUID).hba, func() { other = i.Ensure(t.Context(), v) })
	i.ensure(t, v)
	must(t, other)
}

func TestOnlyUnusedDevicesAreOpenedSerially(t *testing.T) {
	h := fakeHost(t)
	served, slow, next := grants(h.volume(t, 1), chapA), grants(h.volume(t, 2), chapA), grants(h.volume(t, 3), chapA)
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		i := h.instanceWith(t, "a", func(c *Config) {
			c.Zvols.Open = func(path string) (zvol.Device, error) {
				if path == slow.Source {
					<-hung
				}
				return h.device(path)
			}
		})
		i.ensure(t, served)
		done := make(chan error)
		go func() { done <- i.Ensure(t.Context(), slow) }()
		synctest.Wait()
		for want, v := range map[time.Duration]export.Volume{0: served, zvol.MaxSerialWait: next} {
			began := time.Now()
			if err := i.Ensure(t.Context(), v); err != nil || time.Since(began) != want {
				t.Errorf("%s: %v after %s, want success after %s", v.ID, err, time.Since(began), want)
			}
		}
		close(hung)
		must(t, <-done)
	})
}
