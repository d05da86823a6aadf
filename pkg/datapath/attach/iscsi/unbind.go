package iscsi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// unbindSession is ISCSI_UEVENT_UNBIND_SESSION.
const unbindSession = 27

// sessionEvent is struct iscsi_uevent with the member d_session (include/scsi/iscsi_if.h).
type sessionEvent struct {
	Type      uint32
	_         uint32
	Transport uint64
	Session   uint32
	_         [36]byte
}

// unbindInKernel asks the kernel to remove the disks of a session, which is the first step of iscsid's own logout. The kernel
// then tells iscsid, which drops the session in any state (iscsi_stop in usr/initiator.c). The caller must wait for that.
func unbindInKernel(s session) error {
	handle, err := attribute(filepath.Join(s.sys, "class/iscsi_transport/tcp"), "handle")
	if err != nil {
		return err
	}
	event := sessionEvent{Type: unbindSession, Session: uint32(s.id)}
	if event.Transport, err = strconv.ParseUint(handle, 10, 64); err != nil {
		return err
	}
	data, err := binary.Append(nil, binary.NativeEndian, event)
	if err != nil {
		return err
	}
	conn, err := netlink.Dial(unix.NETLINK_ISCSI, nil)
	if err != nil {
		return fmt.Errorf("cannot reach the kernel's iSCSI transport: %w", err)
	}
	_, err = conn.Send(netlink.Message{Header: netlink.Header{Type: unbindSession}, Data: data})
	return errors.Join(err, conn.Close())
}
