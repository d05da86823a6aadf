// Package unpack writes a tar stream into a folder of the user's computer. A tenant has chosen the names and links in
// the stream, so none of them is trusted. It is not a full tar: it restores no owners, hard links or special files.
package unpack

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
)

// ErrTruncated means that the stream has no end marker.
var ErrTruncated = errors.New("the transfer ended early, so files are missing")

// Summary counts the regular files that were written.
type Summary struct {
	Files int
	Bytes int64
}

// Tar creates dir if necessary, and unpacks r below it. It replaces nothing, and follows no symbolic link below dir.
//
// It calls warn with printable text for each entry that it skips. If any of them is a regular file, it unpacks the
// others and then fails. A file gets its name only when it is complete. The summary is also valid after an error.
func Tar(r io.Reader, dir string, warn func(string)) (Summary, error) {
	folders, err := openFolders(dir, warn)
	if err != nil {
		return Summary{}, fmt.Errorf("cannot use folder %s: %w", dir, err)
	}
	u := unpacker{folders: folders, warn: warn, buffer: make([]byte, bufferBytes)}
	err = u.readAll(tar.NewReader(endless{r}))
	folders.leave(0)
	if u.skippedFiles > 0 {
		err = errors.Join(err, fmt.Errorf("cannot write %d of the files: see the warnings", u.skippedFiles))
	}
	return u.Summary, err
}

// endless turns the end of its input into an error, because tar.Reader accepts a stream without an end marker.
type endless struct{ io.Reader }

func (e endless) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	switch {
	case err != io.EOF:
		return n, err
	case n > 0:
		return n, nil
	}
	return 0, ErrTruncated
}

type unpacker struct {
	Summary
	folders      *folders
	warn         func(string)
	buffer       []byte
	skippedFiles int
}

func (u *unpacker) readAll(archive *tar.Reader) error {
	for {
		h, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) { // splitName checks the path
			return err
		}
		switch err := u.add(h, archive); {
		case errors.Is(err, errContent):
			return err
		case err != nil:
			u.warn(fmt.Sprintf("skipped %q: %v", h.Name, withoutName(err)))
			if h.FileInfo().Mode().IsRegular() || h.Typeflag == tar.TypeReg {
				u.skippedFiles++
			}
		}
	}
}

func (u *unpacker) add(h *tar.Header, content io.Reader) error {
	names, err := splitName(h.Name, runtime.GOOS)
	switch {
	case err != nil:
		return err
	case h.Typeflag == tar.TypeDir:
		return u.folders.add(names, h)
	case len(names) == 0:
		return errors.New("it has no name")
	case h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeSymlink:
		return errors.New("it is a special file or a hard link")
	}
	parent, err := u.folders.enter(names[:len(names)-1])
	if err != nil {
		return err
	}
	name := names[len(names)-1]
	if h.Typeflag == tar.TypeReg {
		return u.addFile(parent.root, name, h, content)
	}
	if !staysWithin(h.Linkname, parent.newLevels, runtime.GOOS) {
		return fmt.Errorf("it links to %q, which may be outside the fetched files", h.Linkname)
	}
	return parent.root.Symlink(h.Linkname, name)
}

// withoutName returns the cause of an error from package os, whose text would have a file's name without quotes.
func withoutName(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return withoutName(e.Err)
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return withoutName(e.Err)
	}
	return err
}
