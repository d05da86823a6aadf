package diskio

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Mode selects whether a read uses the page cache.
type Mode string

const (
	// Direct bypasses the page cache. Regions must be aligned to the sector size.
	Direct Mode = "direct"
	// Cached reads through the page cache.
	Cached Mode = "cached"
)

const bufferBytes = 1 << 20

// Region is a part of a device, in bytes.
type Region struct{ Offset, Length int64 }

// String formats the region as OFFSET+LENGTH for the command line of the child process.
func (r Region) String() string { return fmt.Sprintf("%d+%d", r.Offset, r.Length) }

func parseRegion(text string) (Region, error) {
	first, second, _ := strings.Cut(text, "+")
	offset, offsetErr := strconv.ParseUint(first, 10, 62)
	length, lengthErr := strconv.ParseUint(second, 10, 62)
	if offsetErr != nil || lengthErr != nil {
		return Region{}, fmt.Errorf("region %q is not OFFSET+LENGTH", text)
	}
	return Region{int64(offset), int64(length)}, nil
}

// ReadArgs returns the arguments that make the child process read regions of a device. The
// child reads them in the given order and writes a Sample to standard output. It fails if it
// cannot read every byte.
func ReadArgs(device string, mode Mode, regions ...Region) []string {
	args := []string{"read", device, string(mode)}
	for _, r := range regions {
		args = append(args, r.String())
	}
	return args
}

// PeekArgs is like ReadArgs, but the child stops after the first region if that region contains
// a byte other than zero. It also reads the device's mark.
func PeekArgs(device string, mode Mode, regions ...Region) []string {
	args := ReadArgs(device, mode, regions...)
	args[0] = "peek"
	return args
}

// device is an open device with a buffer that suits its mode.
type device struct {
	*os.File
	buffer []byte
}

func open(path string, mode Mode, access int) (*device, error) {
	flags, known := map[Mode]int{Direct: syscall.O_DIRECT, Cached: 0}[mode]
	if !known {
		return nil, fmt.Errorf("mode %q is neither %s nor %s", mode, Direct, Cached)
	}
	f, err := os.OpenFile(path, access|flags, 0)
	if err != nil {
		return nil, err
	}
	// O_DIRECT needs aligned memory, and mmap returns whole pages.
	buffer, err := syscall.Mmap(-1, 0, bufferBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot allocate a buffer: %w", err), f.Close())
	}
	return &device{f, buffer}, nil
}

func (d *device) close() error { return errors.Join(syscall.Munmap(d.buffer), d.Close()) }

func read(path string, mode Mode, regions []string, peek bool, to io.Writer) (err error) {
	d, err := open(path, mode, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	var sample Sample
	for i, text := range regions {
		r, err := parseRegion(text)
		if err != nil {
			return err
		}
		for at, end := r.Offset, r.Offset+r.Length; at < end; at += bufferBytes {
			n, err := d.ReadAt(d.buffer[:min(bufferBytes, end-at)], at)
			if err != nil {
				return fmt.Errorf("cannot read at byte %d: %w", at+int64(n), err)
			}
			sample.add(d.buffer[:n])
		}
		if peek && i == 0 && sample.NonZero {
			break
		}
	}
	if peek {
		if sample.Mark, _, err = readMark(d); err != nil {
			return err
		}
	}
	_, err = to.Write(sample.Encode())
	return err
}
