package keyring

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// A stream of clones must not keep a deletion or a rekey waiting.
func TestWaitingKeyLockGoesBeforeNewClones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{LockDir: t.TempDir()}, nil)
		releaseClone, err := s.Share(t.Context(), "key")
		if err != nil {
			t.Fatal(err)
		}
		locked := make(chan error)
		go func() {
			release, err := s.Lock(t.Context(), "key")
			if err == nil {
				release()
			}
			locked <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		release, err := s.Share(ctx, "key")
		if err == nil {
			release()
		}
		if !errors.Is(err, fault.Busy) {
			t.Errorf("a second clone went first: %v", err)
		}
		releaseClone()
		if err := <-locked; err != nil {
			t.Error(err)
		}
	})
}
