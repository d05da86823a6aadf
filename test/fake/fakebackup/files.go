package fakebackup

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
)

// ListFiles implements target.Repository.
func (r *Repository) ListFiles(ctx context.Context, id, top string, _ bool, visit func(*tar.Header) error) error {
	return r.ReadFiles(ctx, id, top, func(h *tar.Header, _ io.Reader) error { return visit(h) })
}

// ReadFiles implements target.Repository. Each snapshot has one file, named data.
func (r *Repository) ReadFiles(ctx context.Context, id, top string, visit func(*tar.Header, io.Reader) error) error {
	return r.command(ctx, "browse", func() error {
		content, err := r.Read(id)
		if err == nil && top == "." {
			err = visit(&tar.Header{Typeflag: tar.TypeDir, Name: top, Mode: 0o755}, nil)
		}
		if err != nil || top != "." && top != "data" {
			return err
		}
		return visit(&tar.Header{Typeflag: tar.TypeReg, Name: "data", Mode: 0o644, Size: int64(len(content))}, bytes.NewReader(content))
	})
}
