package gaps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// pageBytes is the unit in which a read through the page cache fails.
	pageBytes = 4096
	// maxUnreadableBytes exceeds what one indirect block of a zvol covers. More points to a fault of the whole pool,
	// and each failed page takes a request of its own.
	maxUnreadableBytes = 256 << 20
	scanBytes          = 1 << 20
)

// Disk is an open block device.
type Disk interface {
	io.ReaderAt
	io.Seeker
}

// Reader returns zeros for the pages of a disk that fail with EIO, which a zvol reports for a wrong checksum too
// (zvol_read in module/os/linux/zfs/zvol_os.c). It is safe for concurrent use.
type Reader struct {
	Disk
	mu sync.Mutex
	// failed has the offsets of the pages.
	failed map[int64]bool
}

// NewReader returns a reader without gaps.
func NewReader(d Disk) *Reader { return &Reader{Disk: d, failed: map[int64]bool{}} }

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, offset int64) (done int, _ error) {
	for done < len(p) {
		n, err := r.Disk.ReadAt(p[done:], offset+int64(done))
		done += n
		if !errors.Is(err, unix.EIO) {
			return done, err
		}
		page := (offset + int64(done)) / pageBytes * pageBytes
		total := r.add(page)
		if total > maxUnreadableBytes {
			return done, fmt.Errorf("more than %d MiB are unreadable: %w", maxUnreadableBytes>>20, err)
		}
		end := min(len(p), int(page+pageBytes-offset))
		clear(p[done:end])
		done = end
	}
	return done, nil
}

func (r *Reader) add(page int64) (totalBytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed[page] = true
	return len(r.failed) * pageBytes
}

// Gaps returns the parts for which the reader has returned zeros.
func (r *Reader) Gaps() (l List) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for page := range r.failed {
		l = append(l, Gap{page, page + pageBytes})
	}
	return l.Merged()
}

// Scan reads a whole disk, and returns its unreadable parts. It visits those, and each mebibyte that has more than zeros.
func Scan(ctx context.Context, d Disk, size int64, visit func(start, end int64)) (List, error) {
	r, buffer, zeros := NewReader(d), make([]byte, scanBytes), make([]byte, scanBytes)
	for offset := int64(0); offset < size; offset += scanBytes {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		part := buffer[:min(scanBytes, size-offset)]
		if n, err := r.ReadAt(part, offset); n < len(part) {
			return nil, fmt.Errorf("cannot read the disk at byte %d: %w: check the pool with `zpool status -v`", offset+int64(n), err)
		}
		if !bytes.Equal(part, zeros[:len(part)]) {
			visit(offset, offset+int64(len(part)))
		}
	}
	found := r.Gaps()
	for _, g := range found {
		visit(g.Start, g.End)
	}
	return found, nil
}
