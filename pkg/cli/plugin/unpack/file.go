package unpack

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

const (
	// bufferBytes is also the size of the smallest hole.
	bufferBytes = 64 << 10
	createNew   = os.O_WRONLY | os.O_CREATE | os.O_EXCL
)

var (
	// errContent ends the run, because a broken stream or a full disk affects all later files too.
	errContent = errors.New("cannot write")
	errExists  = errors.New("the name exists, perhaps with other capitals: choose an empty folder")
)

func (u *unpacker) addFile(parent *os.Root, name string, h *tar.Header, content io.Reader) error {
	if _, err := parent.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, errExists)
	}
	partial := ".tarn-partial-" + rand.Text()
	file, err := parent.OpenFile(partial, createNew, 0o600)
	if err != nil {
		return err
	}
	if err = cmp.Or(u.copySparse(file, content, h.Size), file.Close()); err != nil {
		err = fmt.Errorf("%w %q: %w", errContent, h.Name, withoutName(err))
	} else {
		err = giveName(parent, partial, name)
	}
	if err := parent.Remove(partial); err != nil && !errors.Is(err, fs.ErrNotExist) {
		u.warn(fmt.Sprintf("cannot remove %s next to %q: %v", partial, h.Name, withoutName(err)))
	}
	if err != nil {
		return err
	}
	if err := setMetadata(parent, name, h, 0); err != nil {
		u.warn(fmt.Sprintf("cannot set the mode and time of %q: %v", h.Name, withoutName(err)))
	}
	u.Files, u.Bytes = u.Files+1, u.Bytes+h.Size
	return nil
}

func (u *unpacker) copySparse(to *os.File, from io.Reader, size int64) error {
	for offset := int64(0); offset < size; offset += bufferBytes {
		piece := u.buffer[:min(bufferBytes, size-offset)]
		if _, err := io.ReadFull(from, piece); err != nil {
			return err
		}
		if bytes.Count(piece, []byte{0}) == len(piece) {
			continue
		}
		if _, err := to.WriteAt(piece, offset); err != nil {
			return err
		}
	}
	return to.Truncate(size)
}

// giveName fails if the name exists, which a plain rename would replace. The old name may remain.
func giveName(parent *os.Root, old, name string) error {
	if err := parent.Link(old, name); err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	// FAT and some network drives have no hard links, so an empty file reserves the name.
	reserved, err := parent.OpenFile(name, createNew, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(reserved.Close(), parent.Rename(old, name)); err != nil {
		return errors.Join(withoutName(err), withoutName(parent.Remove(name)))
	}
	return nil
}
