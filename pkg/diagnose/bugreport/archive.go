// Package bugreport collects the archive of `tarn report`.
//
// The archive must hold no key or password. Each part therefore selects what it includes, by
// the names of files, properties or fields, instead of searching for secrets to remove.
package bugreport

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"time"
)

// indexName is the file of the archive that lists the parts and their errors.
const indexName = "index.json"

// Part is one file of a report. Read may return some content together with an error.
type Part struct {
	Name string
	Read func(context.Context) ([]byte, error)
}

// File is a part that has been read.
type File struct {
	Name  string `json:"name"`
	Bytes int    `json:"bytes"`
	// Error explains why the content is missing or incomplete.
	Error   string `json:"error,omitempty"`
	Content []byte `json:"-"`
}

// Text returns a part with fixed content.
func Text(name, content string, err error) Part {
	return Part{name, func(context.Context) ([]byte, error) { return []byte(content), err }}
}

// JSON returns a part that holds the result of read.
func JSON[T any](name string, read func(context.Context) (T, error)) Part {
	return Part{name, func(ctx context.Context) ([]byte, error) {
		v, err := read(ctx)
		content, encodeErr := json.MarshalIndent(v, "", "  ")
		return append(content, '\n'), errors.Join(err, encodeErr)
	}}
}

// Collect reads all parts at once, and returns when ctx ends at the latest. It abandons a part that
// has not finished by then, because a suspended pool blocks its readers without a limit.
func Collect(ctx context.Context, parts []Part) []File {
	results := make([]chan File, len(parts))
	for i, p := range parts {
		results[i] = make(chan File, 1)
		go func() {
			content, err := p.Read(ctx)
			f := File{Name: p.Name, Bytes: len(content), Content: content}
			if err != nil {
				f.Error = err.Error()
			}
			results[i] <- f
		}()
	}
	files := make([]File, len(parts))
	for i, result := range results {
		select {
		case files[i] = <-result:
		case <-ctx.Done():
			files[i] = File{Name: parts[i].Name, Error: fmt.Sprintf("cannot read it in time: %v", ctx.Err())}
			if len(result) > 0 {
				files[i] = <-result
			}
		}
	}
	return files
}

// Write writes a tar archive with gzip compression. It holds the directory dir with the files and
// their index.
func Write(w io.Writer, dir string, files []File, now time.Time) error {
	index, err := json.MarshalIndent(files, "", "  ")
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, f := range append([]File{{Name: indexName, Content: append(index, '\n')}}, files...) {
		header := &tar.Header{Name: path.Join(dir, f.Name), Mode: 0o644, Size: int64(len(f.Content)), ModTime: now.Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.Content); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}
