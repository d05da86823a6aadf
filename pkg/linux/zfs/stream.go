package zfs

import (
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// classifyStream attaches a cause to the error of `zfs send | zfs receive`. It examines the
// messages of both commands. When one command fails, the other usually reports only a broken
// pipe or an incomplete stream.
func classifyStream(err error, snapshot, name string) error {
	var pair *run.PipeError
	if !errors.As(err, &pair) {
		return classify(err, snapshot, name)
	}
	cause := receiveCause(run.Stderr(pair.To), name)
	if cause == nil {
		cause = sendCause(run.Stderr(pair.From), snapshot)
	}
	return &causeError{cause: cause, err: err}
}

// receiveCause maps a message of `zfs receive` to an error such as ErrExists. The messages
// come from zfs_receive_one in libzfs_sendrecv.c.
//
// The result is nil for the following two messages, because callers cannot act on them.
// "Kernel modules must be upgraded" indicates an invalid name or an outdated resume token.
// "Pool must be upgraded" indicates that the pool lacks the extensible_dataset feature.
func receiveCause(text, name string) error {
	const prefix = "cannot receive"
	if about, ok := textAfterName(text, parent(name)); ok && about == notExistText {
		return ErrNoParent
	}
	if !strings.HasPrefix(text, prefix) {
		return causeOf(text, name, nil)
	}
	// Strip the prefix, such as "cannot receive new filesystem stream: " or "cannot receive
	// resume stream: ".
	line, _, _ := strings.Cut(text, "\n")
	_, what, _ := strings.Cut(line, ": ")
	// OpenZFS 2.2 and later repeat the prefix before "invalid property".
	what = strings.TrimPrefix(what, prefix+": ")
	switch {
	case what == "destination '"+name+"' exists":
		return ErrExists
	case what == "destination "+name+" space quota exceeded.", what == "out of space":
		return ErrNoSpace
	case strings.HasSuffix(what, "key must be loaded"):
		return ErrNoKey
	case what == "dataset is busy", strings.HasPrefix(what, "destination "+name+" contains partially-complete state"):
		return ErrBusy
	case strings.HasSuffix(what, "is currently suspended"):
		return ErrSuspended
	case strings.HasPrefix(what, "'"), strings.HasPrefix(what, "property '"), strings.HasPrefix(what, "invalid property"),
		strings.HasPrefix(what, "bad numeric value"), what == "invalid name":
		return ErrBadValue
	}
	return nil
}

// sendCause returns the cause for a message of `zfs send`, or nil.
func sendCause(text, snapshot string) error {
	about, ok := textAfterName(text, snapshot)
	switch {
	case strings.HasPrefix(text, "cannot resume send: ") && strings.HasSuffix(text, "no longer exists"):
		return ErrNotExist
	case !ok:
		return nil
	case about == notExistText:
		return ErrNotExist
	case strings.HasSuffix(about, "key must be loaded"):
		return ErrNoKey
	case strings.HasSuffix(about, "is currently suspended"):
		return ErrSuspended
	}
	return nil
}
