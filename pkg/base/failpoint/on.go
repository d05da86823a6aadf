//go:build faults

package failpoint

import (
	"context"
	"os"
	"sync/atomic"
)

// Hook is called before each side effect. If the hook returns an error, the side effect is
// skipped. Otherwise the function that the hook returns is called after the side effect.
type Hook func(ctx context.Context, kind Kind, name string) (end func(), err error)

var hook atomic.Pointer[Hook]

// Set installs h for the whole process. A nil h removes the hook.
func Set(h Hook) {
	if h == nil {
		hook.Store(nil)
		return
	}
	hook.Store(&h)
}

// DirVariable is the environment variable that enables fault injection. Its value is a
// directory, in which the file "plan" describes the fault to inject.
const DirVariable = "TARN_FAULTS"

func init() {
	if dir := os.Getenv(DirVariable); dir != "" {
		Set((&process{dir: dir}).begin)
	}
}

// Begin marks the start of a side effect. The returned function marks its end.
func Begin(ctx context.Context, kind Kind, name string) (end func(), err error) {
	if h := hook.Load(); h != nil {
		return (*h)(ctx, kind, name)
	}
	return func() {}, nil
}
