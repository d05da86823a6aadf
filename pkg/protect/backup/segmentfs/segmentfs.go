// Package segmentfs shows a disk as a read-only FUSE tree of segments, and records which of them were read.
// Each file always has the disk's true content, so a reader that reads more than it must still gets the right data.
package segmentfs

import (
	"errors"
	"fmt"
	"io"
	"log"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

const (
	// maxReadBytes lets each of restic's reads pass as one request.
	maxReadBytes = 1 << 20
	endTimeout   = time.Minute
)

// ErrNoDevice means that the kernel's module may not be loaded.
var ErrNoDevice = errors.New("cannot open /dev/fuse")

// Tree is the tree of one layout. It can be mounted again after an unmount.
type Tree struct {
	disk   io.ReaderAt
	layout segment.Layout
	// ended is closed when the server of the last mount has stopped. It is nil before the first.
	ended chan struct{}

	mu sync.Mutex
	// served has, for each segment, the length of its start that was read without a gap.
	served []int64
	// err is the first error of the disk.
	err error
}

// New returns a tree without mounting it.
func New(disk io.ReaderAt, l segment.Layout) *Tree {
	return &Tree{disk: disk, layout: l, served: make([]int64, len(l.Segments))}
}

// Mount mounts the tree in the mount namespace of the calling thread, and serves it until the caller unmounts it.
// This process must not access the tree itself, because it could then wait for its own reply while it exits.
func (t *Tree) Mount(dir string) error {
	if err := t.Wait(); err != nil {
		return err
	}
	// go-fuse's DirectMount would omit O_CLOEXEC. A child with that descriptor hangs once this process has died.
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoDevice, err)
	}
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,max_read=%d", fd, unix.S_IFDIR, unix.Geteuid(), unix.Getegid(), maxReadBytes)
	if err := unix.Mount("tarn", dir, "fuse", unix.MS_RDONLY|unix.MS_NODEV|unix.MS_NOSUID|unix.MS_NOEXEC, options); err != nil {
		return errors.Join(fmt.Errorf("cannot mount a FUSE filesystem: %w", err), unix.Close(fd))
	}
	// The server closes the descriptor, also after an error. Its log would only repeat the errors that the reader gets.
	server, err := fuse.NewServer(handler{fuse.NewDefaultRawFileSystem(), t}, fmt.Sprint("/dev/fd/", fd), &fuse.MountOptions{
		MaxWrite: maxReadBytes, DisableXAttrs: true, DisableSplice: true, Logger: log.New(io.Discard, "", 0),
		PanicHandler: func(cause any) fuse.Status { return t.fail(fmt.Errorf("the FUSE server has failed: %v", cause)) },
	})
	if err != nil {
		return errors.Join(fmt.Errorf("cannot start a FUSE server: %w", err), unix.Unmount(dir, unix.MNT_DETACH))
	}
	clear(t.served)
	t.ended = make(chan struct{})
	go func() {
		defer close(t.ended)
		server.Serve()
	}()
	return nil
}

// Wait waits for the end of the server after an unmount, and returns the first error of the disk.
func (t *Tree) Wait() error {
	if t.ended == nil {
		return nil
	}
	select {
	case <-t.ended:
		return t.err
	case <-time.After(endTimeout):
		return errors.New("the disk is still being read after its backup: check the pool with `zpool status`")
	}
}

// ReadBytes returns how much of the disk was read through the last mount. It fails unless that includes all renewed
// segments, or with wantsAll all segments.
func (t *Tree) ReadBytes(wantsAll bool) (total int64, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, s := range t.layout.Segments {
		if (wantsAll || s.Version == t.layout.Version) && t.served[i] != t.layout.Length(s.Offset) {
			return 0, fmt.Errorf("the segment at byte %d was not read completely: retry the backup", s.Offset)
		}
		total += t.served[i]
	}
	return total, nil
}

// read returns the data at a position within a segment. A short read of the disk becomes EIO, because restic would
// take it for the end of the file, and exit with 0.
func (t *Tree) read(index int, position int64, buffer []byte) ([]byte, fuse.Status) {
	offset := t.layout.Segments[index].Offset
	buffer = buffer[:max(0, min(int64(len(buffer)), t.layout.Length(offset)-position))]
	if n, err := t.disk.ReadAt(buffer, offset+position); n < len(buffer) {
		return nil, t.fail(fmt.Errorf("cannot read the disk at byte %d: %w: check the pool with `zpool status -v`", offset+position, err))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if position <= t.served[index] {
		t.served[index] = max(t.served[index], position+int64(len(buffer)))
	}
	return buffer, fuse.OK
}

func (t *Tree) fail(err error) fuse.Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = err
	}
	return fuse.EIO
}
