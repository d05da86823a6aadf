package demo

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestStartedStepsAreTakenBack(t *testing.T) {
	_, closed := io.Pipe()
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ fail, interrupt, want string }{
		{want: "a b c -c -b -a"},
		{fail: "b", want: "a b -b -a"},
		{fail: "-c", want: "a b c -c -b -a"},
		{interrupt: "b", want: "a b -b -a"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		var done []string
		record := func(name string) action {
			return action{name, func(ctx context.Context) (string, error) {
				if name == c.interrupt {
					cancel()
				}
				if ctx.Err() == nil {
					done = append(done, name)
				}
				if name == c.fail {
					return "", errors.New("failed")
				}
				return "", nil
			}}
		}
		steps := []step{{record("a"), record("-a")}, {record("b"), record("-b")}, {record("c"), record("-c")}}
		err := (&tour{out: closed}).within(ctx, "test", steps, func() error { return nil })
		cancel()
		if got := strings.Join(done, " "); got != c.want || (err == nil) != (c.fail+c.interrupt == "") {
			t.Errorf("%+v: ran %q and returned %v", c, got, err)
		}
	}
}
