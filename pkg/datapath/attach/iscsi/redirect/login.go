package redirect

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
)

// The layout of login requests and responses (RFC 7143, 11.12 and 11.13).
const (
	headerBytes = 48
	// maxTextBytes is the limit of a data segment during the login phase.
	maxTextBytes = 8192

	opcodeMask      = 0x3f
	opLoginRequest  = 0x03
	opLoginResponse = 0x23

	// atLength is the offset of two fields that are read as one 32-bit number: TotalAHSLength,
	// which must be zero, and DataSegmentLength.
	atLength = 4
	// The bytes from atSession to sessionEnd hold the ISID, the TSIH and the task tag.
	atSession, sessionEnd = 8, 20
	atCmdSN               = 24
	atExpCmdSN            = 28
	atMaxCmdSN            = 32
	atStatus              = 36

	statusMovedTemporarily = 0x0101
	statusUnavailable      = 0x0301
)

// request is the header of a login request.
type request [headerBytes]byte

// readRequest reads one login request and discards its text.
func readRequest(from io.Reader) (request, error) {
	var r request
	if _, err := io.ReadFull(from, r[:]); err != nil {
		return r, err
	}
	if opcode := r[0] & opcodeMask; opcode != opLoginRequest {
		return r, fmt.Errorf("opcode %#x is not a login request", opcode)
	}
	length := binary.BigEndian.Uint32(r[atLength:])
	if length > maxTextBytes {
		return r, fmt.Errorf("the login request is longer than %d bytes", maxTextBytes)
	}
	_, err := io.CopyN(io.Discard, from, int64(padded(int(length))))
	return r, err
}

// response returns a temporary redirect to the portal. If the portal is the zero value, the
// response tells the initiator to try again.
func (r request) response(portal netip.AddrPort) []byte {
	status, text := uint16(statusUnavailable), ""
	if portal.IsValid() {
		// Every target of Tarn has the portal group tag 1.
		status, text = statusMovedTemporarily, "TargetAddress="+portal.String()+",1\x00"
	}
	pdu := make([]byte, headerBytes+padded(len(text)))
	pdu[0] = opLoginResponse
	binary.BigEndian.PutUint32(pdu[atLength:], uint32(len(text)))
	copy(pdu[atSession:], r[atSession:sessionEnd])
	cmdSN := binary.BigEndian.Uint32(r[atCmdSN:])
	binary.BigEndian.PutUint32(pdu[atExpCmdSN:], cmdSN)
	binary.BigEndian.PutUint32(pdu[atMaxCmdSN:], cmdSN)
	binary.BigEndian.PutUint16(pdu[atStatus:], status)
	copy(pdu[headerBytes:], text)
	return pdu
}

// padded rounds a length up to a multiple of four bytes.
func padded(length int) int { return (length + 3) &^ 3 }
