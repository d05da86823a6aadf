//go:build !faults

package failpoint

import "context"

// Begin marks the start of a side effect. The returned function marks its end.
func Begin(context.Context, Kind, string) (end func(), err error) { return ended, nil }

func ended() {}
