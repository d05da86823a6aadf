// Package podexec runs one tarn command over a pair of byte streams, such as those of `kubectl exec -i`.
// It has both ends of the protocol. It does not authenticate, because the right to exec already allows any command.
package podexec

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Greeting is the server's first output. Its number changes only with an incompatible protocol.
const Greeting = "tarn remote 1\n"

// kind is the type of a frame. A receiver skips the kinds of later versions.
type kind byte

const (
	kindRequest   kind = 'R'
	kindStdin     kind = '0'
	kindStdout    kind = '1'
	kindStderr    kind = '2'
	kindEOF       kind = 'E'
	kindExit      kind = 'X'
	kindInterrupt kind = 'I'
	kindHeartbeat kind = 'H'
	kindCredit    kind = 'C'
)

const (
	headerBytes     = 5
	maxPayloadBytes = 1 << 20
)

type frame struct {
	kind    kind
	payload []byte
}

func (f frame) encode() []byte {
	return append(binary.BigEndian.AppendUint32([]byte{byte(f.kind)}, uint32(len(f.payload))), f.payload...)
}

func readFrame(r io.Reader) (frame, error) {
	var header [headerBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return frame{}, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > maxPayloadBytes {
		return frame{}, fmt.Errorf("a frame has %d bytes, but the limit is %d", size, maxPayloadBytes)
	}
	f := frame{kind(header[0]), make([]byte, size)}
	_, err := io.ReadFull(r, f.payload)
	return f, err
}
