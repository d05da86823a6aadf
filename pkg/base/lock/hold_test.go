package lock

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
)

func TestOwnersExcludeEachOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	wantHeld := func(want bool) {
		t.Helper()
		if held, err := IsHeld(path); err != nil || held != want {
			t.Errorf("held is %v, want %v: %v", held, want, err)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	wantHeld(false)
	err := Hold(t.Context(), path, func(context.Context) error {
		wantHeld(true)
		return Hold(ended, path, func(context.Context) error { return nil })
	})
	if err == nil || !strings.Contains(err.Error(), "cannot lock") {
		t.Errorf("a second owner gets %v", err)
	}
	wantHeld(false)
}
