// Command burst syncs writes as fast as it can. `make failover` runs it on the active host.
//
//	write PATH            appends records of 128 KiB, and prints their number after each sync
//	check PATH COUNT      fails unless the first COUNT records are intact
//	load SECONDS PATH...  runs a writer of 4 KiB for each path, and prints the number of syncs
package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	recordBytes, blockBytes = 128 << 10, 4096
	// ZFS reserves a device's range from 512 KiB to 4 MiB for a boot loader, so a load there harms no pool.
	firstBlock, blocksPerWriter, maxWriters = 128, 112, 8
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// noise returns aligned bytes that ZFS cannot compress.
func noise(size int) []byte {
	data := must(syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE))
	must(rand.NewChaCha8([32]byte{}).Read(data))
	return data
}

func stamp(record []byte, path string, n int) []byte {
	for i := 0; i < len(record); i += blockBytes {
		copy(record[i:], binary.BigEndian.AppendUint32([]byte(path), uint32(n)))
	}
	return record
}

func store(f *os.File, data []byte, index int) {
	n, err := f.WriteAt(data, int64(index*len(data)))
	must(n, cmp.Or(err, f.Sync()))
}

func write(path string) {
	f, record := must(os.Create(path)), noise(recordBytes)
	for n := 0; ; n++ {
		store(f, stamp(record, path, n), n)
		fmt.Println(n + 1)
	}
}

func check(path string, count int) {
	f, want, got := must(os.Open(path)), noise(recordBytes), make([]byte, recordBytes)
	for n := range count {
		if _, err := f.ReadAt(got, int64(n*recordBytes)); err != nil || !bytes.Equal(got, stamp(want, path, n)) {
			log.Fatalf("%s: record %d of %d is lost: %v", path, n, count, err)
		}
	}
}

func load(end time.Time, paths []string) {
	var syncs atomic.Int64
	var all sync.WaitGroup
	for i, path := range paths {
		flags := os.O_CREATE
		if strings.HasPrefix(path, "/dev/") {
			flags = syscall.O_DIRECT
		}
		all.Go(func() {
			f, block := must(os.OpenFile(path, os.O_RDWR|flags, 0o600)), noise(blockBytes)
			for ; time.Now().Before(end); syncs.Add(1) {
				store(f, block, firstBlock+i%maxWriters*blocksPerWriter+rand.N(blocksPerWriter))
			}
		})
	}
	all.Wait()
	fmt.Println(syncs.Load())
}

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "write":
		write(args[1])
	case len(args) == 3 && args[0] == "check":
		check(args[1], must(strconv.Atoi(args[2])))
	case len(args) > 2 && args[0] == "load":
		load(time.Now().Add(must(time.ParseDuration(args[1]+"s"))), args[2:])
	default:
		log.Fatal("usage: burst write PATH | check PATH COUNT | load SECONDS PATH...")
	}
}
