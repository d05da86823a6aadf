package keysave

import (
	"context"
	"maps"
	"reflect"
)

// Watcher compares the present keys with the last save. It is not safe for concurrent use.
type Watcher struct {
	// Last returns nil if no save is recorded.
	Last func(context.Context) (*Save, error)
	// Present returns the keys that it can read, and an error for the others.
	Present func(context.Context) (Keys, error)

	last *Save
	seen Keys
}

// Check returns the result of Save.Check or, without a recorded save, an error for the keys that protect data.
// Whatever it cannot read counts as unchanged since the last call, so that a silent host does not end a problem.
func (w *Watcher) Check(ctx context.Context) (unsaved, unreadable error) {
	last, err := w.Last(ctx)
	if err == nil {
		if !reflect.DeepEqual(last, w.last) {
			w.last, w.seen = last, nil // a key that was seen before this save may have been replaced since
		}
		var present Keys
		if present, err = w.Present(ctx); err == nil || w.seen == nil {
			w.seen = Keys{}
		}
		maps.Copy(w.seen, present)
	}
	if w.last == nil {
		return w.seen.checkNeverSaved(), err
	}
	return w.last.Check(w.seen), err
}
