// Package browse lists and packs the files of a snapshot or a backup, on the storage host. Tenants choose the names
// and links, so it follows no link and opens no special file. It streams its answers, and stores no file on the host.
package browse

import (
	"archive/tar"
	"context"
	"io"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Tree is the unchanging content of a filesystem. Paths are clean and relative to its root, which is ".".
//
// Each method visits the path itself first, and each directory before its entries. It visits nothing if the path is
// missing or leads through a symbolic link. All special files have the type tar.TypeFifo.
type Tree interface {
	List(ctx context.Context, path string, recursive bool, visit func(*tar.Header) error) error
	// Read is recursive, and also passes the content of each regular file.
	Read(ctx context.Context, path string, visit func(*tar.Header, io.Reader) error) error
}

// Piece is a part of an answer. Its JSON fields must stay compatible.
type Piece struct {
	// Source describes the snapshot or backup. It precedes the files.
	Source   string   `json:"source,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Entries  []Entry  `json:"entries,omitempty"`
	// Data continues the tar stream.
	Data []byte `json:"data,omitempty"`
}

// Send passes on a piece, and keeps its slices. It returns when ctx ends, even if the command has stopped reading.
type Send func(ctx context.Context, p Piece) error

const (
	// maxReaders is low because each restic process loads the index of its repository.
	maxReaders = 4
	// pieceBytes is small enough for a slow link to carry before the call times out.
	pieceBytes = 128 << 10
)

// Readers limits the reads of one host. The zero value is ready to use.
type Readers struct{ running atomic.Int32 }

// Run calls read, and passes its pieces to report. The two run in separate goroutines, so that an interrupted read
// can release its volume while report still waits for a slow command.
func (r *Readers) Run(read func(Send) error, report func(Piece)) error {
	defer r.running.Add(-1)
	if r.running.Add(1) > maxReaders {
		return fault.New(fault.Busy, "%d commands are already reading files on this host: retry when one has ended", maxReaders)
	}
	pieces, reported := make(chan Piece), make(chan struct{})
	go func() {
		defer close(reported)
		for p := range pieces {
			report(p)
		}
	}()
	defer func() {
		close(pieces)
		<-reported
	}()
	return read(func(ctx context.Context, p Piece) error {
		if ctx.Err() == nil {
			select {
			case pieces <- p:
				return nil
			case <-ctx.Done():
			}
		}
		return context.Cause(ctx)
	})
}
