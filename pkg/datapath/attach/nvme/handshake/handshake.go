// Package handshake performs the first two exchanges of NVMe/TCP, which reveal facts that the kernel's
// host hides. It sends no key and no I/O. The formats are those of include/linux/nvme-tcp.h and nvme.h.
package handshake

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"
)

const (
	// dialTimeout equals the kernel's, which repeats a SYN once.
	dialTimeout  = 3 * time.Second
	replyTimeout = 10 * time.Second
)

// The types and lengths of messages.
const (
	initRequest, initResponse, command, response = 0, 1, 4, 5

	headerBytes, initBytes, commandBytes, dataBytes, responseBytes = 8, 128, 72, 1024, 24
)

// The status codes of a Connect command, and the flag in its result.
const (
	invalidParameter = 0x182
	invalidHost      = 0x184
	requiresKey      = 1 << 17
)

// The refusals of Connect.
var (
	ErrUnknownSubsystem = errors.New("the target has no such subsystem")
	ErrUnknownHost      = errors.New("the subsystem does not admit this node")
)

var errProtocol = errors.New("the reply is not valid NVMe/TCP")

// Conn is a connection that a target has accepted.
type Conn struct{ tcp *net.TCPConn }

// Controller describes a controller that exists on the target until its Conn is closed.
type Controller struct {
	ID          uint16
	RequiresKey bool
}

// Dial returns an error unless an NVMe target responds at the portal.
func Dial(ctx context.Context, portal netip.AddrPort) (*Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", portal.String())
	if err != nil {
		return nil, err
	}
	c := &Conn{conn.(*net.TCPConn)}
	if _, err := c.exchange(message(initRequest, initBytes, 0), initResponse, initBytes); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Connect creates a controller. It can be called once.
func (c *Conn) Connect(subsystem, host string, hostID [16]byte) (Controller, error) {
	m := message(command, commandBytes, dataBytes)
	entry, data := m[headerBytes:], m[commandBytes:]
	entry[0], entry[1], entry[4] = 0x7f, 0x40, 1 // nvme_fabrics_command, NVME_CMD_SGL_METABUF, nvme_fabrics_type_connect
	binary.LittleEndian.PutUint32(entry[32:], dataBytes)
	entry[39], entry[44] = 1, 31 // NVME_SGL_FMT_OFFSET, NVME_AQ_DEPTH - 1
	copy(data, hostID[:])
	binary.LittleEndian.PutUint16(data[16:], 0xffff) // NVME_CNTLID_DYNAMIC
	copy(data[256:511], subsystem)
	copy(data[512:767], host)
	reply, err := c.exchange(m, response, responseBytes)
	if err != nil {
		return Controller{}, err
	}
	return parseResponse([responseBytes]byte(reply))
}

func parseResponse(reply [responseBytes]byte) (Controller, error) {
	switch status := binary.LittleEndian.Uint16(reply[22:]) >> 1 & 0x7ff; status {
	case 0:
		result := binary.LittleEndian.Uint32(reply[headerBytes:])
		return Controller{ID: uint16(result), RequiresKey: result&requiresKey != 0}, nil
	case invalidParameter:
		return Controller{}, ErrUnknownSubsystem
	case invalidHost:
		return Controller{}, ErrUnknownHost
	default:
		return Controller{}, fmt.Errorf("the target returned the status %#x", status)
	}
}

// Release waits until the target has freed the controller's ID, which it does before it closes its
// socket (nvmet_tcp_release_queue_work). The caller must still call Close.
func (c *Conn) Release() error {
	if err := errors.Join(c.tcp.SetDeadline(time.Now().Add(replyTimeout)), c.tcp.CloseWrite()); err != nil {
		return err
	}
	var failure net.Error
	if _, err := io.Copy(io.Discard, c.tcp); errors.As(err, &failure) && failure.Timeout() {
		return err
	}
	return nil // The target usually resets the connection.
}

// Close closes the connection without waiting.
func (c *Conn) Close() error { return c.tcp.Close() }

func message(kind, headLength byte, dataLength int) []byte {
	m := make([]byte, int(headLength)+dataLength)
	m[0], m[2] = kind, headLength
	if dataLength > 0 {
		m[3] = headLength
	}
	binary.LittleEndian.PutUint32(m[4:], uint32(len(m)))
	return m
}

func (c *Conn) exchange(request []byte, kind, length byte) ([]byte, error) {
	if err := c.tcp.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return nil, err
	}
	if _, err := c.tcp.Write(request); err != nil {
		return nil, err
	}
	reply := make([]byte, length)
	if _, err := io.ReadFull(c.tcp, reply); err != nil {
		return nil, err
	}
	if reply[0] != kind || reply[2] != length {
		return nil, errProtocol
	}
	return reply, nil
}
