package zfs

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"

	gozfs "github.com/mistifyio/go-zfs/v4"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// These errors are the causes of failure that callers can test with errors.Is. zfs(8) exits
// with status 1 in all these cases, so this package identifies the cause from the error
// message.
var (
	ErrNotExist   = errors.New("dataset does not exist")
	ErrExists     = errors.New("dataset already exists")
	ErrNoParent   = errors.New("parent does not exist")
	ErrBusy       = errors.New("dataset is busy")
	ErrDependents = errors.New("dataset has dependents")
	ErrNoSpace    = errors.New("out of space")
	ErrSuspended  = errors.New("pool I/O is suspended")
	ErrNoKey      = errors.New("encryption key is not loaded")
	ErrWrongKey   = errors.New("encryption key is wrong")
	ErrBadValue   = errors.New("invalid property value")
)

var errNotSingleSnapshot = errors.New("not the name of a single snapshot")

// notExistText follows the name of a missing dataset in zfs error messages.
const notExistText = "dataset does not exist"

// classify attaches a cause, such as ErrNotExist, to the error of a zfs command. The
// remaining arguments are the names of the datasets that the command operated on.
//
// Only the text after one of these names is examined. Searching the whole message would be
// unreliable: the message could be about an unrelated dataset, or a dataset could be named
// "out of space".
func classify(err error, name string, others ...string) error {
	if err == nil {
		return nil
	}
	if lib, ok := errors.AsType[*gozfs.Error](err); ok {
		failed := &run.Error{Line: lib.Debug, Code: -1, Stderr: strings.TrimSpace(lib.Stderr), Err: lib.Err}
		if exit, ok := errors.AsType[*exec.ExitError](lib.Err); ok {
			failed.Code = exit.ExitCode()
		}
		err = failed
	}
	return &causeError{cause: causeOf(run.Stderr(err), name, others), err: err}
}

// causeOf returns the cause for an error message, or nil. The messages come from
// libzfs_util.c (zfs_standard_error_fmt) and libzfs_dataset.c.
func causeOf(text, name string, others []string) error {
	switch {
	// If `zfs destroy` cannot unmount a filesystem, the message contains the mount point instead
	// of the dataset name.
	case strings.HasPrefix(text, "cannot unmount '") && strings.HasSuffix(text, " is busy"):
		return ErrBusy
	case strings.HasPrefix(text, "could not find any snapshots to destroy"):
		return ErrNotExist
	// These messages of zfs-set(8) and zfs-inherit(8) contain a property name but no dataset
	// name.
	case strings.HasPrefix(text, "property '") && strings.Contains(text, "specified multiple times"),
		strings.HasPrefix(text, "'") && strings.Contains(text, "property cannot be inherited"), strings.HasPrefix(text, "invalid property '"):
		return ErrBadValue
	// libzfs aborts with this message if a property value is longer than the library's buffer.
	case strings.HasPrefix(text, "internal error: ") && strings.HasSuffix(text, "Argument list too long"):
		return ErrBadValue
	}
	// Ignore everything from the first quoted path onward. The path is a property value, so it
	// could contain text that looks like an error message.
	text, _, _ = strings.Cut(text, "'/")
	// The message of `zfs snapshot` contains no snapshot name if the error applies to all
	// requested snapshots.
	if about, ok := strings.CutPrefix(text, "cannot create snapshots : "); ok {
		return causeIn(about)
	}
	about, ok := textAfterName(text, name)
	if ok && about == notExistText {
		return ErrNotExist
	}
	// Before zfs destroys a snapshot, it opens the snapshot's dataset. Therefore check for
	// errors about that dataset as well.
	if of, _, isSnapshot := strings.Cut(name, "@"); isSnapshot {
		switch about, _ := textAfterName(text, of); {
		case about == notExistText:
			return ErrNoParent
		case strings.HasSuffix(about, "is currently suspended"):
			return ErrSuspended
		}
	}
	for _, other := range others {
		if !ok {
			about, ok = textAfterName(text, other)
		}
	}
	if !ok {
		return nil
	}
	return causeIn(about)
}

// causeIn looks up part of a zfs error message in the causes table. The argument is the text
// after the dataset name. The result is nil if nothing matches.
func causeIn(about string) error {
	for _, c := range causes {
		for _, word := range c.words {
			if strings.Contains(about, word) {
				return c.cause
			}
		}
	}
	return nil
}

// causes maps message fragments to causes. The most specific fragments come first.
var causes = []struct {
	cause error
	words []string
}{
	// This entry must be first. OpenZFS 2.3 and 2.4 repeat the snapshot name in this message,
	// and the name could accidentally match a later entry.
	{ErrBusy, []string{"it's being held"}},
	{ErrExists, []string{"dataset already exists"}},
	{ErrNoParent, []string{"parent does not exist", "no such pool"}},
	{ErrDependents, []string{"has children", "has dependent clones", "snapshot is cloned"}},
	{ErrBusy, []string{"is busy"}},
	{ErrNoSpace, []string{"out of space", "size is greater than available space"}},
	{ErrSuspended, []string{"is currently suspended"}},
	{ErrNoKey, []string{"key is not loaded"}},
	{ErrBadValue, []string{
		"must be", "invalid ", "bad numeric value", "size is less than current used", "too long", "cannot be zero",
		"does not apply to datasets of this type", "is readonly", "delimiter", "slash in name", "reference, '",
		"cannot be a descendant", "can not be modified", "only allowed on volumes", "target pools differ",
		"multiple snapshots of same fs", "cannot have 3 copies", "Encryption feature not enabled", "property setting is not allowed on",
	}},
}

// textAfterName finds a dataset name in a zfs error message and returns the rest of that
// line. The name is in quotes, except in messages about destroying a snapshot.
func textAfterName(text, name string) (string, bool) {
	for _, mark := range []string{"'" + name + "': ", " snapshot " + name + ": "} {
		if _, rest, ok := strings.Cut(text, mark); ok {
			line, _, _ := strings.Cut(rest, "\n")
			return line, true
		}
	}
	return "", false
}

func withCause(err, cause error) error {
	if c, ok := errors.AsType[*causeError](err); ok {
		err = c.err
	}
	return &causeError{cause: cause, err: err}
}

// causeError pairs a command's error with a cause such as ErrBusy. The error text comes from
// the command, and errors.Is matches the cause. The cause is nil if the command's message
// was not recognized.
type causeError struct{ cause, err error }

func (e *causeError) Error() string { return errorText(e.err) }

func (e *causeError) Unwrap() []error {
	if e.cause == nil {
		return []error{e.err}
	}
	return []error{e.cause, e.err}
}

// errorText returns the error message for a failed command. It omits the command's arguments
// and usage text, which can be kilobytes long and would obscure the cause. The full command
// line is in the debug log.
func errorText(err error) string {
	var pair *run.PipeError
	if errors.As(err, &pair) && pair.From != nil && pair.To != nil {
		return errorText(pair.From) + "; " + errorText(pair.To)
	}
	var failed *run.Error
	if !errors.As(err, &failed) {
		return err.Error()
	}
	command := "zfs"
	if words := strings.Fields(failed.Line); len(words) > 1 {
		command += " " + words[1]
	}
	text, _, _ := strings.Cut(failed.Stderr, "\nusage:")
	switch {
	case text == "":
		return fmt.Sprintf("%s: %v", command, failed.Err)
	case failed.Code < 0:
		return fmt.Sprintf("%s (%s: %v)", text, command, failed.Err)
	}
	return text
}
