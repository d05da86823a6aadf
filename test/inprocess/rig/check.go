package rig

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/fake/fakezfs"
)

// Must stops the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantKind fails the test unless err has the given kind and contains the words.
func WantKind(t testing.TB, err, kind error, words ...string) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Errorf("got %v, want the kind %v", err, kind)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q does not contain %q", err, w)
		}
	}
}

// Commands counts the calls that run zfs(8) within a function.
func (e *Env) Commands(call func()) int {
	n := 0
	e.Pool.Observe(func(c fakezfs.Call) {
		switch c.Verb {
		case "mount", "unmount", "mountedat", "setroot", "release":
		default:
			n++
		}
	})
	defer e.Pool.Observe(nil)
	call()
	return n
}

// WantCommands checks that a call runs at most the given number of ZFS commands.
func (e *Env) WantCommands(what string, most int, call func()) {
	e.T.Helper()
	if n := e.Commands(call); n > most {
		e.T.Errorf("%s takes %d commands, want at most %d", what, n, most)
	}
}
