package lock

import (
	"context"
	"testing"
	"time"
)

func TestKeyedExcludesOnlyTheSameKey(t *testing.T) {
	var k Keyed
	release, _ := k.TryLock("a")
	if _, ok := k.TryLock("b"); !ok {
		t.Error("another key is locked")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := k.Lock(ctx, "a"); err == nil {
		t.Error("a key was locked twice")
	}
	time.AfterFunc(time.Millisecond, release)
	if _, err := k.Lock(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}
