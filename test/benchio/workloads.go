package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	dataFile   = mountPoint + "/data"
	fileBytes  = 8 << 20
	chunkBytes = 128 << 10
	pageBytes  = 4 << 10
)

// workload is a fixed amount of work. It does not use fio, whose start would count as part of that work.
type workload struct {
	name string
	// prepare returns the part that is measured.
	prepare func(context.Context) (work func() error, err error)
}

var workloads = []workload{
	{"read", onFile(0, readAll)},
	{"mmap", onFile(0, readMappedPages)},
	{"random", onFile(unix.O_DIRECT, readAndWriteAtRandom)},
	{"sync", onFile(0, writeRecords)},
	{"write", onFile(0, func(f *os.File, chunk []byte) error { return writeChunks(f, chunk, 4<<20) })},
	{"scatter", onFile(0, writeScatteredPages)},
	{"unpack", prepareUnpack},
	{"pgbench", preparePgbench},
}

// fill creates dataFile.
func fill(ctx context.Context) error {
	work, err := onFile(os.O_CREATE, func(f *os.File, chunk []byte) error { return writeChunks(f, chunk, fileBytes) })(ctx)
	if err != nil {
		return err
	}
	return work()
}

// onFile opens dataFile and drops it from the node's cache. The chunk is aligned, and always holds
// the same random bytes.
func onFile(flags int, work func(f *os.File, chunk []byte) error) func(context.Context) (func() error, error) {
	return func(context.Context) (func() error, error) {
		chunk, err := unix.Mmap(-1, 0, chunkBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return nil, err
		}
		f, err := os.OpenFile(dataFile, os.O_RDWR|flags, 0o600)
		if err != nil {
			return nil, err
		}
		_, err = rand.NewChaCha8([32]byte{}).Read(chunk)
		return func() error { return errors.Join(work(f, chunk), f.Close(), unix.Munmap(chunk)) },
			errors.Join(err, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	}
}

func readAll(f *os.File, chunk []byte) error {
	for at := int64(0); at < fileBytes; at += chunkBytes {
		if _, err := f.ReadAt(chunk, at); err != nil {
			return err
		}
	}
	return nil
}

// readMappedPages is the worst case for a large readahead: a few scattered pages, without madvise(2).
func readMappedPages(f *os.File, chunk []byte) error {
	mapped, err := unix.Mmap(int(f.Fd()), 0, fileBytes, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	for _, mib := range []int{5, 1, 7, 3} {
		at := mib << 20
		if !bytes.Equal(mapped[at:][:pageBytes], chunk[at%chunkBytes:][:pageBytes]) {
			return fmt.Errorf("the page at byte %d has wrong data", at)
		}
	}
	return unix.Munmap(mapped)
}

// readAndWriteAtRandom makes 256 requests of one page from 16 threads. Every fourth is a write.
func readAndWriteAtRandom(f *os.File, chunk []byte) error {
	var threads errgroup.Group
	for thread := range 16 {
		threads.Go(func() error {
			random, start := rand.New(rand.NewPCG(0, uint64(thread))), thread*pageBytes
			for i := range 16 {
				transfer := f.ReadAt
				if i%4 == 3 {
					transfer = f.WriteAt
				}
				if _, err := transfer(chunk[start:][:pageBytes], random.Int64N(fileBytes/chunkBytes)*chunkBytes+int64(start)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return threads.Wait()
}

// writeScatteredPages is like a database's checkpoint: 256 buffered pages in different blocks of a zvol, and one sync.
func writeScatteredPages(f *os.File, chunk []byte) error {
	const blockBytes = 16 << 10
	for _, block := range rand.New(rand.NewPCG(0, 0)).Perm(fileBytes / blockBytes)[:256] {
		at := block * blockBytes
		if _, err := f.WriteAt(chunk[at%chunkBytes:][:pageBytes], int64(at)); err != nil {
			return err
		}
	}
	return f.Sync()
}

func writeRecords(f *os.File, chunk []byte) error {
	const recordBytes = 8 << 10
	for i := range 32 {
		_, err := f.Write(chunk[i*recordBytes%chunkBytes:][:recordBytes])
		if err = errors.Join(err, unix.Fdatasync(int(f.Fd()))); err != nil {
			return err
		}
	}
	return nil
}

func writeChunks(f *os.File, chunk []byte, totalBytes int) error {
	for range totalBytes / chunkBytes {
		if _, err := f.Write(chunk); err != nil {
			return err
		}
	}
	return f.Sync()
}
