package zfs

import (
	"errors"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// errorLog returns the entries of a pool's error log. With ENOMEM, it returns the first maxErrorEntries.
//
// Unlike all other requests, this one counts its buffer in entries instead of bytes. The module fills the buffer from
// its end, and returns the number of unused entries (zpool_get_errlog in lib/libzfs/libzfs_pool.c).
func (c *connection) errorLog(pool string) ([]errorEntry, error) {
	entries := make([]errorEntry, maxErrorEntries)
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinner.Pin(&entries[0])
	r := c.request
	*r = moduleRequest{output: uint64(uintptr(unsafe.Pointer(&entries[0]))), outputBytes: maxErrorEntries}
	copy(r.name[:len(r.name)-1], pool)
	switch err := c.ioctl(iocErrorLog); {
	case errors.Is(err, unix.ENOMEM):
		return entries, err
	case err != nil:
		return nil, err
	}
	return entries[min(r.outputBytes, maxErrorEntries):], nil
}

// datasetName returns the name of the dataset or snapshot that has an object number.
func (c *connection) datasetName(pool string, number uint64) (string, error) {
	r := c.request
	*r = moduleRequest{object: number}
	copy(r.name[:len(r.name)-1], pool)
	if err := c.ioctl(iocDatasetName); err != nil {
		return "", err
	}
	return unix.ByteSliceToString(r.value[:]), nil
}
