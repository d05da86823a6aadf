package restic

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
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

// Content returns the file of a snapshot from SaveBytes. It returns nil if only Dump can read that file.
func (s Snapshot) Content() []byte {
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
