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

// Check returns the result of Save.Check. It reads no key unless a save is recorded. Whatever it cannot read
// counts as unchanged since the last call, so that a silent host does not end a problem.
func (w *Watcher) Check(ctx context.Context) (unsaved, unreadable error) {
	last, err := w.Last(ctx)
	if err == nil && !reflect.DeepEqual(last, w.last) {
		w.last, w.seen = last, nil // a key that was seen before this save may have been replaced since
	}
	if w.last == nil {
		return nil, err
	}
	if err == nil {
		var present Keys
		if present, err = w.Present(ctx); err == nil || w.seen == nil {
			w.seen = Keys{}
		}
		maps.Copy(w.seen, present)
	}
	return w.last.Check(w.seen), err
}
