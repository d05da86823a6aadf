package op_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

func TestSharedKeys(t *testing.T) {
	reader := op.Spec{What: "read", Shared: []string{"a"}, Wait: time.Minute}
	writer := op.Spec{What: "write", Keys: []string{"a"}, Wait: time.Minute}
	for name, c := range map[string]struct {
		owner, caller op.Spec
		holds, waits  time.Duration
		refusal       string
	}{
		"readers share":        {reader, reader, time.Hour, 0, ""},
		"a writer is refused":  {reader, writer, time.Hour, 0, "read has been using a as its source"},
		"a reader waits":       {writer, reader, time.Second, time.Second, ""},
		"the wait has a limit": {writer, reader, time.Hour, time.Minute, "write has been running for the source a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				table, done := op.NewTable(), make(chan error, 1)
				nothing := func(context.Context) error { return nil }
				go func() {
					done <- table.Do(t.Context(), c.owner, func(context.Context) error {
						<-time.After(c.holds)
						return nil
					})
				}()
				synctest.Wait()
				start := time.Now()
				err := table.Do(t.Context(), c.caller, nothing)
				if c.refusal == "" && err != nil || c.refusal != "" && (!errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), c.refusal)) {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
				if waited := time.Since(start); waited != c.waits {
					t.Errorf("waited %s, want %s", waited, c.waits)
				}
				if err := errors.Join(<-done, table.Do(t.Context(), writer, nothing)); err != nil {
					t.Errorf("after the owner ended: %v", err)
				}
			})
		})
	}
}
