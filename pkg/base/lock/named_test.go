package lock

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestTryFileIsExclusiveUntilClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "locks", "pool")
	first, err := TryFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = TryFile(path)
	wantKind(t, err, ErrHeld)
	wantKind(t, first.Close(), nil)
	second, err := TryFile(path)
	if err != nil {
		t.Fatal(err)
	}
	wantKind(t, second.Close(), nil)
}

type takeFunc func(Names, context.Context, string) (release func(), err error)

func TestNamesExcludeEachOther(t *testing.T) {
	for name, c := range map[string]struct {
		first, second takeFunc
		secondName    string
		want          error
	}{
		"exclusive after exclusive": {Names.Lock, Names.Lock, "a", ErrHeld},
		"shared after exclusive":    {Names.Lock, Names.Share, "a", ErrHeld},
		"exclusive after shared":    {Names.Share, Names.Lock, "a", ErrHeld},
		"shared after shared":       {Names.Share, Names.Share, "a", nil},
		"another name":              {Names.Lock, Names.Lock, "b", nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				names := Names(filepath.Join(t.TempDir(), "names"))
				trySecond := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					release, err := c.second(names, ctx, c.secondName)
					if err == nil {
						release()
					}
					return err
				}
				release, err := c.first(names, t.Context(), "a")
				if err != nil {
					t.Fatal(err)
				}
				wantKind(t, trySecond(), c.want)

				// A caller that gave up holds nothing, and a waiting caller gets the released lock.
				waited := make(chan error)
				go func() { waited <- trySecond() }()
				synctest.Wait()
				release()
				wantKind(t, <-waited, nil)
			})
		})
	}
}
