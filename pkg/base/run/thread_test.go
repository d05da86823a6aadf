package run

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOwnThreadIsNeitherMainNorReused(t *testing.T) {
	used := map[int]bool{unix.Getpid(): true}
	for range 100 {
		if err := OnOwnThread(func() error {
			if used[unix.Gettid()] {
				return fmt.Errorf("process %d has used thread %d before", unix.Getpid(), unix.Gettid())
			}
			used[unix.Gettid()] = true
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}
