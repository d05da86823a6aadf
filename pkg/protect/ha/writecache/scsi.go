package writecache

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Operation codes and fields from SPC-4 and SBC-3.
const (
	modeSelect6      = 0x15
	modeSense6       = 0x1a
	synchronizeCache = 0x35
	modeSelect10     = 0x55
	modeSense10      = 0x5a

	noBlockDescriptors = 0x08
	pageFormat         = 0x10
	savePages          = 0x01

	cachingPage       = 0x08
	pageSaveable      = 0x80
	writeCacheEnabled = 0x04
	readCacheDisabled = 0x01

	header6Bytes  = 4
	header10Bytes = 8
	modeDataBytes = 192
)

// scsiDisk is a disk of the sd driver. The kernel or the adapter translates the commands for SATA.
type scsiDisk struct{ device }

func (d scsiDisk) isOn() (bool, error) {
	page, _, err := d.sense()
	return err == nil && page[2]&writeCacheEnabled != 0, err
}

// turnOff sends MODE SELECT itself. Writing "write through" to cache_type fails on a disk that
// refuses to save the page. It also stops the flushes, although a reset can enable the cache again.
func (d scsiDisk) turnOff() error {
	page, headerBytes, err := d.sense()
	if err != nil {
		return err
	}
	if err := d.keepFlushes(page); err != nil {
		return fmt.Errorf("cannot keep the kernel's flushes enabled: %w", err)
	}
	if err := d.flush(); err != nil {
		return err
	}
	saveable := page[0]&pageSaveable != 0
	page[0] &^= pageSaveable
	page[2] &^= writeCacheEnabled
	data := append(make([]byte, headerBytes), page...)
	cdb := []byte{modeSelect10, pageFormat | savePages, 0, 0, 0, 0, 0, 0, byte(len(data)), 0}
	if headerBytes == header6Bytes {
		cdb = []byte{modeSelect6, pageFormat | savePages, 0, 0, byte(len(data)), 0}
	}
	if saveable {
		_, err = d.send(cdb, data)
	}
	if !saveable || errors.Is(err, errRefused) {
		cdb[1] &^= savePages
		_, err = d.send(cdb, data)
	}
	if err != nil {
		return fmt.Errorf("cannot change the caching page: %w", err)
	}
	return d.flush()
}

// keepFlushes makes the kernel send flushes until the disk is removed. With "temporary", sd.c
// sends no command, and no longer reads the page at a rescan.
func (d scsiDisk) keepFlushes(page []byte) error {
	dir := filepath.Join(d.dir, "device/scsi_disk")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return fmt.Errorf("%s is empty", dir)
	}
	value := "temporary " + writeBack
	if page[2]&readCacheDisabled != 0 {
		value += ", no read (daft)"
	}
	return d.store(filepath.Join(dir, entries[0].Name(), "cache_type"), value)
}

func (d scsiDisk) flush() error {
	if _, err := d.send([]byte{synchronizeCache, 9: 0}, nil); err != nil {
		return fmt.Errorf("cannot flush the cache: %w", err)
	}
	return nil
}

// sense returns the current caching page, and the header size of the command that the disk supports.
func (d scsiDisk) sense() (page []byte, headerBytes int, err error) {
	data, headerBytes := make([]byte, modeDataBytes), header10Bytes
	n, err := d.send([]byte{modeSense10, noBlockDescriptors, cachingPage, 0, 0, 0, 0, 0, modeDataBytes, 0}, data)
	if errors.Is(err, errRefused) {
		headerBytes = header6Bytes
		n, err = d.send([]byte{modeSense6, noBlockDescriptors, cachingPage, 0, modeDataBytes, 0}, data)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("MODE SENSE: %w", err)
	}
	page, err = parseCachingPage(data[:n], headerBytes)
	return page, headerBytes, err
}

// send retries after a unit attention. A disk reports each reset by failing one command with it.
func (d scsiDisk) send(cdb, data []byte) (n int, err error) {
	for range 5 {
		if n, err = d.scsi(d.name, cdb, data); !errors.Is(err, errAttention) {
			break
		}
	}
	return n, err
}

// errNoPage does not mean that the cache is off: many USB bridges hide the page.
var errNoPage = errors.New("the device returned no complete caching page")

// parseCachingPage returns the page in a MODE SENSE response. The page has at least three bytes.
func parseCachingPage(data []byte, headerBytes int) ([]byte, error) {
	if len(data) < headerBytes {
		return nil, errNoPage
	}
	length, descriptors := int(data[0])+1, int(data[3])
	if headerBytes == header10Bytes {
		length, descriptors = int(binary.BigEndian.Uint16(data))+2, int(binary.BigEndian.Uint16(data[6:]))
	}
	end := min(length, len(data))
	page := data[min(headerBytes+descriptors, end):end]
	if len(page) < 3 || page[0]&^pageSaveable != cachingPage || page[1] == 0 || int(page[1])+2 > len(page) {
		return nil, errNoPage
	}
	return slices.Clone(page[:int(page[1])+2]), nil
}

// senseError converts sense data in fixed or descriptor format. It returns nil for a recovered error.
func senseError(sense [32]byte) error {
	const descriptorFormat, recovered, illegalRequest, unitAttention = 0x72, 1, 5, 6
	key, code := sense[2]&0xf, sense[12:14]
	if sense[0]&0x7f >= descriptorFormat {
		key, code = sense[1]&0xf, sense[2:4]
	}
	switch key {
	case recovered:
		return nil
	case illegalRequest:
		return fmt.Errorf("%w (sense code %#x)", errRefused, code)
	case unitAttention:
		return errAttention
	}
	return fmt.Errorf("sense key %#x, code %#x", key, code)
}
