package diskio

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
)

// A mark is one block near the end of a device, which says that mkfs has begun there, and that nothing else has written
// since. It holds markPrefix and the serial of the disk, padded with zeros. mkfs.xfs and mke2fs erase only the last 128 KiB.
const (
	markPrefix    = "tarn: unfinished mkfs on "
	markBytes     = 4096
	markBeforeEnd = 512 << 10
)

// MarkArgs returns the arguments that make the child process write a mark durably.
func MarkArgs(device string, mode Mode, serial string) []string {
	return []string{"mark", device, string(mode), serial}
}

// UnmarkArgs returns the arguments that make the child process zero the mark durably. Any other content of its block stays.
func UnmarkArgs(device string, mode Mode, serial string) []string {
	return []string{"unmark", device, string(mode), serial}
}

// readMark returns the serial in the device's mark, or "". It also returns the mark's offset, which is 0 if the device
// is too small for a mark.
func readMark(d *device) (serial string, offset int64, err error) {
	size, err := d.Seek(0, io.SeekEnd)
	if offset = max(size-markBeforeEnd, 0) / markBytes * markBytes; err != nil || offset == 0 {
		return "", 0, err
	}
	if _, err := d.ReadAt(d.buffer[:markBytes], offset); err != nil {
		return "", 0, err
	}
	if text, isMark := bytes.CutPrefix(d.buffer[:markBytes], []byte(markPrefix)); isMark {
		serial = string(bytes.TrimRight(text, "\x00"))
	}
	return serial, offset, nil
}

func mark(path string, mode Mode, serial string) error {
	return writeMark(path, mode, markPrefix+serial)
}

// unmark opens the device for writing only if it has the mark, because udev probes a device after each such use.
func unmark(path string, mode Mode, serial string) error {
	d, err := open(path, mode, os.O_RDONLY)
	if err != nil {
		return err
	}
	found, _, err := readMark(d)
	if err := errors.Join(err, d.close()); err != nil || found != serial {
		return err
	}
	return writeMark(path, mode, "")
}

func writeMark(path string, mode Mode, text string) (err error) {
	d, err := open(path, mode, os.O_RDWR|syscall.O_DSYNC)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	_, offset, err := readMark(d)
	if err != nil || offset == 0 {
		return err
	}
	block := d.buffer[:markBytes]
	clear(block)
	copy(block, text)
	_, err = d.WriteAt(block, offset)
	return err
}
