package configfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/sirupsen/logrus"
)

// Tree wraps configfs for one call of an exporter. It checks for cancellation before
// each operation. It logs each change, but omits attribute values because they can be
// passwords.
type Tree struct {
	ctx context.Context //nolint:containedctx // a tree lives for one call
	fs  FS
	log logrus.FieldLogger
}

// NewTree returns a Tree that works until ctx ends.
func NewTree(ctx context.Context, fs FS, log logrus.FieldLogger) Tree { return Tree{ctx, fs, log} }

func (t Tree) op(name, path string, call func() error) error {
	if err := t.ctx.Err(); err != nil {
		return fmt.Errorf("cannot start configfs operation %s on %s: %w", name, path, err)
	}
	err := call()
	log := t.log
	if err != nil {
		log = log.WithError(err)
	}
	log.Debugf("configfs: %s %s", name, path) // fields would be allocated at every log level
	return err
}

// Mkdir creates a directory.
func (t Tree) Mkdir(path string) error {
	return t.op("mkdir", path, func() error { return t.fs.Mkdir(path) })
}

// MkdirShared creates a directory unless it exists.
func (t Tree) MkdirShared(path string) error {
	if err := t.Mkdir(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Rmdir removes a directory if it exists.
func (t Tree) Rmdir(path string) error {
	return ignoreNotExist(t.op("rmdir", path, func() error { return t.fs.Rmdir(path) }))
}

// Unlink removes a link if it exists.
func (t Tree) Unlink(path string) error {
	return ignoreNotExist(t.op("unlink", path, func() error { return t.fs.Unlink(path) }))
}

// Write sets an attribute.
func (t Tree) Write(path, value string) error {
	return t.op("write", path, func() error { return t.fs.Write(path, value) })
}

// Symlink creates a link at path.
func (t Tree) Symlink(target, path string) error {
	return t.op("symlink", path, func() error { return t.fs.Symlink(target, path) })
}

// Read returns the value of an attribute. It returns "" if the attribute does not exist, for
// example on an older kernel.
func (t Tree) Read(path string) (string, error) {
	if err := t.ctx.Err(); err != nil {
		return "", err
	}
	v, err := t.fs.Read(path)
	return v, ignoreNotExist(err)
}

// List returns the entries of the given kind whose names begin with prefix. A missing
// directory counts as empty.
func (t Tree) List(dir string, kind Kind, prefix string) ([]Entry, error) {
	list, _, err := t.Entries(dir, kind, prefix)
	return list, err
}

// Entries is like List, but also reports whether dir exists.
func (t Tree) Entries(dir string, kind Kind, prefix string) (list []Entry, exists bool, err error) {
	if err := t.ctx.Err(); err != nil {
		return nil, false, err
	}
	all, err := t.fs.List(dir)
	if err != nil {
		return nil, false, ignoreNotExist(err)
	}
	for _, e := range all {
		if e.Kind == kind && strings.HasPrefix(e.Name, prefix) {
			list = append(list, e)
		}
	}
	return list, true, nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
