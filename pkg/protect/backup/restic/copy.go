package restic

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Reading a file takes one restic process for each snapshot, whereas one process lists the metadata of all snapshots.
// The metadata therefore holds a copy of a small file, such as a receipt. The copy is stored as an exclude pattern
// that matches nothing, because a tag would clutter the table of `restic snapshots`.
const (
	copyPrefix = "tarn-copy:"
	// maxCopyBytes is below the kernel's limit for one argument, and maxContentBytes limits what a copy may expand to.
	maxCopyBytes, maxContentBytes = 96 << 10, 16 << 20
)

// copyArguments returns the arguments that store a copy, or none if the content is too large.
func copyArguments(content []byte) ([]string, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	text := base64.RawURLEncoding.EncodeToString(packed.Bytes())
	if len(text) > maxCopyBytes || len(content) > maxContentBytes {
		return nil, nil
	}
	return []string{"--exclude=" + copyPrefix + text}, nil
}

// maxFileBytes is enough for the receipt of more than 100,000 volumes.
const maxFileBytes = 256 << 20

// ReadBytes returns the file of a snapshot from SaveBytes. It starts no process if the snapshot has a copy, and takes no lock.
func (r *Repository) ReadBytes(ctx context.Context, s Snapshot, name string) ([]byte, error) {
	if s.Summary.Bytes > maxFileBytes {
		return nil, fmt.Errorf("it exceeds %d MiB", maxFileBytes>>20)
	}
	content := s.copiedContent()
	if content != nil && int64(len(content)) == s.Summary.Bytes {
		return content, nil
	}
	err := r.readFile(ctx, s.ID, "/"+name, s.Summary.Bytes, func(from io.Reader) (err error) {
		content, err = io.ReadAll(from)
		return err
	})
	if err != nil {
		return nil, err
	}
	return content, nil
}

// copiedContent returns nil unless the snapshot has a readable copy.
func (s Snapshot) copiedContent() []byte {
	if len(s.Excludes) == 0 || !strings.HasPrefix(s.Excludes[0], copyPrefix) {
		return nil
	}
	r, err := gzip.NewReader(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(s.Excludes[0][len(copyPrefix):])))
	if err != nil {
		return nil
	}
	content, err := io.ReadAll(io.LimitReader(r, maxContentBytes+1))
	if err != nil || len(content) > maxContentBytes {
		return nil
	}
	return content
}
