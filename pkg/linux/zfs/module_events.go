package zfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// eventNonblock is ZEVENT_NONBLOCK of include/sys/zfs_ioctl.h.
const eventNonblock = 1

// loadID returns the inode number of one of the module's files, which sysfs does not reuse. It
// returns 0 if the module is not loaded.
func (m *hostModule) loadID() uint64 {
	var stat unix.Stat_t
	if unix.Stat(m.versionFile, &stat) != nil {
		return 0
	}
	return stat.Ino
}

// isLastEvent moves a new cursor to the event, and requests the next one. That request has no
// buffer, so it fails either way: with ENOENT if no event follows, and otherwise with ENOMEM
// (zfs_zevent_next in module/zfs/fm.c).
func (m *hostModule) isLastEvent(number uint64) bool {
	isLast := false
	err := m.use(func(c *connection) error {
		err := c.sendToCursor(iocEventsSeek, number)
		isLast = err == nil && errors.Is(c.sendToCursor(iocEventsNext, eventNonblock), unix.ENOENT)
		return err
	})
	return isLast && err == nil
}

// sendToCursor runs an ioctl on the connection's cursor in the event queue.
//
// The field zc_cleanup_fd selects the cursor. Its offset varies between releases, with the size of
// zinject_record_t. These requests read no other field near it, so the descriptor fills them all.
func (c *connection) sendToCursor(request uintptr, argument uint64) error {
	r := c.request
	*r = moduleRequest{guid: argument}
	for i := range r.tail {
		r.tail[i] = int32(c.fd)
	}
	return c.ioctl(request)
}
