package lock

import (
	"context"
	"sync"
)

// Keyed has a lock for each key. Unlike Names, it excludes only the goroutines of this process.
// The zero value is ready for use.
type Keyed struct{ held sync.Map }

// Lock waits for the lock of a key. It fails once ctx has ended.
func (k *Keyed) Lock(ctx context.Context, key string) (release func(), err error) {
	for ctx.Err() == nil {
		if release, ok := k.TryLock(key); ok {
			return release, nil
		}
		if released, isHeld := k.held.Load(key); isHeld {
			select {
			case <-released.(chan struct{}):
			case <-ctx.Done():
			}
		}
	}
	return nil, ctx.Err()
}

// TryLock returns false if the lock of the key is held.
func (k *Keyed) TryLock(key string) (release func(), ok bool) {
	released := make(chan struct{})
	if _, isHeld := k.held.LoadOrStore(key, released); isHeld {
		return nil, false
	}
	return func() { k.held.Delete(key); close(released) }, true
}
