package lio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/export/lio/configfs"
)

// tree wraps configfs for one call of an Exporter method. It checks for cancellation before
// each operation. It logs each change, but omits attribute values because they can be
// passwords.
type tree struct {
	ctx context.Context //nolint:containedctx // a tree lives for one call
	fs  configfs.FS
	log logrus.FieldLogger
}

func (e *Exporter) tree(ctx context.Context) tree { return tree{ctx: ctx, fs: e.fs, log: e.log} }

func (t tree) op(name, path string, call func() error) error {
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

func (t tree) mkdir(path string) error {
	return t.op("mkdir", path, func() error { return t.fs.Mkdir(path) })
}

// mkdirShared creates a directory unless it exists.
func (t tree) mkdirShared(path string) error {
	if err := t.mkdir(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// rmdir removes a directory if it exists.
func (t tree) rmdir(path string) error {
	return ignoreNotExist(t.op("rmdir", path, func() error { return t.fs.Rmdir(path) }))
}

// unlink removes a link if it exists.
func (t tree) unlink(path string) error {
	return ignoreNotExist(t.op("unlink", path, func() error { return t.fs.Unlink(path) }))
}

func (t tree) write(path, value string) error {
	return t.op("write", path, func() error { return t.fs.Write(path, value) })
}

func (t tree) symlink(target, path string) error {
	return t.op("symlink", path, func() error { return t.fs.Symlink(target, path) })
}

// read returns the value of an attribute. It returns "" if the attribute does not exist, for
// example on an older kernel.
func (t tree) read(path string) (string, error) {
	if err := t.ctx.Err(); err != nil {
		return "", err
	}
	v, err := t.fs.Read(path)
	return v, ignoreNotExist(err)
}

// list returns the entries of the given kind whose names begin with prefix. A missing
// directory counts as empty.
func (t tree) list(dir string, kind configfs.Kind, prefix string) ([]configfs.Entry, error) {
	list, _, err := t.entries(dir, kind, prefix)
	return list, err
}

// entries is like list, but also reports whether dir exists.
func (t tree) entries(dir string, kind configfs.Kind, prefix string) (list []configfs.Entry, exists bool, err error) {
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
