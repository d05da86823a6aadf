package restore

import (
	"bytes"
	"io"
	"slices"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

const (
	// chunkBytes limits a write to a disk. ZFS lets one write exceed a quota.
	chunkBytes = 1 << 20
	// progressBytes is the distance between two reports of progress.
	progressBytes = 32 << 20
)

var zeros [4096]byte

// sparseWriter skips zeros, so that a thin volume stays thin. The destination must read as zeros.
// All writes to it come from the buffer, and start at a multiple of len(zeros).
type sparseWriter struct {
	to io.WriterAt
	// buffer holds the bytes from offset on. Its capacity is a multiple of len(zeros).
	buffer   []byte
	offset   int64
	progress restic.Progress
	hasData  bool
	// err is the first error of the destination. No write follows it.
	err error
}

// length returns the number of bytes that Write has accepted.
func (w *sparseWriter) length() int64 { return w.offset + int64(len(w.buffer)) }

func (w *sparseWriter) Write(p []byte) (written int, err error) {
	for written < len(p) && w.err == nil {
		n := min(len(p)-written, cap(w.buffer)-len(w.buffer))
		w.buffer = append(w.buffer, p[written:written+n]...)
		if written += n; len(w.buffer) == cap(w.buffer) {
			w.err = w.flush()
		}
	}
	return written, w.err
}

// flush empties the buffer. The caller must call it once after the last Write.
func (w *sparseWriter) flush() error {
	start, end := 0, 0 // the data that has yet to be written
	for block := range slices.Chunk(w.buffer, len(zeros)) {
		if bytes.Equal(block, zeros[:len(block)]) {
			w.writeRange(start, end)
			start = end + len(block)
		}
		end += len(block)
	}
	w.writeRange(start, end)
	if w.offset/progressBytes != w.length()/progressBytes {
		w.progress(w.length())
	}
	w.offset, w.buffer = w.length(), w.buffer[:0]
	return w.err
}

func (w *sparseWriter) writeRange(start, end int) {
	if start < end && w.err == nil {
		w.hasData = true
		_, w.err = w.to.WriteAt(w.buffer[start:end], w.offset+int64(start))
	}
}
