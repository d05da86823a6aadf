// Command writer is the workload of `make move`. It appends numbered records to files and
// disks, and syncs each record. It reads commands from stdin and answers each with one line.
// Any I/O error of a writer ends the program.
//
//	start PATH     starts a writer
//	progress PATH  waits for new records, and prints the longest pause since the last call
//	stop PATH      stops the writer, verifies its records, and prints their number
//	lock PATH      takes a byte-range lock
//	unlock PATH    writes under the lock, closes the file, and prints the result of the write
package main

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const recordBytes = 4096

var runningWriters atomic.Int64

// pace returns a writer's pause between two records. It limits all writers together to about four records per second.
// On an emulated host, more can starve every program, because the threads of ZFS and nvmet have the highest priority.
func pace() time.Duration {
	return max(2*time.Second, time.Duration(runningWriters.Load())*time.Second/4)
}

type writer struct {
	file    *os.File
	written chan struct{}
	quit    chan struct{}

	mu      sync.Mutex
	records int64
	pause   time.Duration
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func open(path string, flags int) *os.File {
	f, err := os.OpenFile(path, flags, 0o600)
	check(err)
	return f
}

func record(n int64) []byte { return bytes.Repeat(fmt.Appendf(nil, "%15d\n", n), recordBytes/16) }

func write(f *os.File, n int64) error {
	_, err := f.WriteAt(record(n), n*recordBytes)
	return cmp.Or(err, f.Sync())
}

func (w *writer) run() {
	runningWriters.Add(1)
	defer runningWriters.Add(-1)
	for {
		began := time.Now()
		check(write(w.file, w.records))
		w.mu.Lock()
		w.records, w.pause = w.records+1, max(w.pause, time.Since(began))
		w.mu.Unlock()
		select {
		case <-w.quit:
			return
		case w.written <- struct{}{}:
		case <-time.After(pace()):
		}
	}
}

// progress waits for a record whose write began after the call.
func (w *writer) progress() time.Duration {
	<-w.written
	<-w.written
	w.mu.Lock()
	defer w.mu.Unlock()
	pause := w.pause
	w.pause = 0
	return pause
}

// stop reads all acknowledged records from the server, bypassing the page cache.
func (w *writer) stop() int64 {
	w.quit <- struct{}{}
	check(w.file.Close())
	aligned, err := syscall.Mmap(-1, 0, int(w.records*recordBytes), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	check(err)
	f := open(w.file.Name(), os.O_RDONLY|syscall.O_DIRECT)
	_, err = f.ReadAt(aligned, 0)
	check(cmp.Or(err, f.Close()))
	for n := range w.records {
		if !bytes.HasPrefix(aligned[n*recordBytes:], record(n)) {
			log.Fatalf("%s: record %d of %d is lost", f.Name(), n, w.records)
		}
	}
	return w.records
}

func main() {
	writers, locked := map[string]*writer{}, map[string]*os.File{}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		var answer any = "ok"
		switch command, path, _ := strings.Cut(in.Text(), " "); command {
		case "start":
			writers[path] = &writer{file: open(path, os.O_RDWR|os.O_CREATE), written: make(chan struct{}), quit: make(chan struct{})}
			go writers[path].run()
		case "progress":
			answer = writers[path].progress()
		case "stop":
			answer = writers[path].stop()
		case "lock":
			if earlier := locked[path]; earlier != nil {
				check(earlier.Close()) // closing it later would release the new lock, see fcntl(2)
			}
			locked[path] = open(path, os.O_RDWR|os.O_CREATE)
			check(syscall.FcntlFlock(locked[path].Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK, Len: recordBytes}))
			check(write(locked[path], 0))
		case "unlock":
			if err := cmp.Or(write(locked[path], 0), locked[path].Close()); err != nil {
				answer = err
			}
			delete(locked, path)
		default:
			log.Fatalf("unknown command %q", command)
		}
		fmt.Println(answer)
	}
}
