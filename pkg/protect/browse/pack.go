package browse

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// permissions omits the setuid and setgid bits, because root may unpack the archive.
const permissions = 0o777

// pack sends one tar stream. After a failure, the stream has the files so far, but no end marker.
func pack(ctx context.Context, tree Tree, paths []string, send Send) error {
	out := bufio.NewWriterSize(dataWriter(func(p Piece) error { return send(ctx, p) }), pieceBytes)
	a := archive{tar.NewWriter(out), make([]byte, pieceBytes)}
	for _, top := range paths {
		exists := false
		err := tree.Read(ctx, top, func(h *tar.Header, content io.Reader) error {
			exists = true
			if h.Name == top && h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir {
				return fault.New(fault.Invalid, "%q is a symbolic link or a special file: name a regular file or a directory", top)
			}
			return a.add(h, content)
		})
		if err == nil && !exists {
			err = missingError(top)
		}
		if err != nil {
			return cmp.Or(err, out.Flush())
		}
	}
	return cmp.Or(a.Close(), out.Flush())
}

type archive struct {
	*tar.Writer
	buffer []byte
}

// add omits the root and special files. It copies only the fields that are safe to restore on another computer.
func (a archive) add(h *tar.Header, content io.Reader) error {
	if h.Name == "." || typeNames[h.Typeflag] == "" {
		return nil
	}
	err := a.WriteHeader(&tar.Header{
		Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size,
		Mode: h.Mode & permissions, Uid: h.Uid, Gid: h.Gid, ModTime: h.ModTime.Truncate(time.Second),
	})
	if err == nil && h.Typeflag == tar.TypeReg {
		_, err = io.CopyBuffer(a, struct{ io.Reader }{content}, a.buffer) // os.File.WriteTo would allocate a buffer
	}
	if err = cmp.Or(err, a.Flush()); err != nil {
		return fmt.Errorf("cannot send %q: %w", h.Name, err)
	}
	return nil
}

type dataWriter func(Piece) error

func (send dataWriter) Write(p []byte) (int, error) {
	if err := send(Piece{Data: bytes.Clone(p)}); err != nil {
		return 0, err
	}
	return len(p), nil
}
