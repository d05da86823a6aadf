package link

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// Greeting is the first line on the port: the guest is up, frames follow.
const Greeting = "TARN-GUEST-UP\n"

// Message kinds. A stream starts with Request and ends with Exit, Failed or EOF.
const (
	Request   byte = 'R' // host: a JSON Command
	Stdin     byte = 'I' // host: bytes
	StdinEnd  byte = 'E' // host
	Signal    byte = 'S' // host: one byte, its number
	Winch     byte = 'W' // host: a JSON Size
	Stdout    byte = 'O' // guest: bytes
	Stderr    byte = 'X' // guest: bytes
	Exit      byte = 'C' // guest: one byte, the status
	Taken     byte = 'T' // guest: ready for the next Stdin
	Failed    byte = 'F' // guest: an error instead of a status
	maxString      = 1 << 20
)

// Command is a request to the guest.
type Command struct {
	Args []string
	Env  []string // KEY=VALUE, added to the guest's own
	Dir  string
	TTY  *Size // run on a terminal of this size

	// Off requests a shutdown instead of a command. "sync" only flushes writes. "poweroff" also
	// unmounts, exports pools and turns the machine off.
	Off string
}

// Size is the size of a terminal.
type Size struct{ Rows, Cols uint16 }

// Messages reads and writes messages on a stream. Writes may come from several goroutines.
type Messages struct {
	stream io.ReadWriter
	mu     sync.Mutex
}

// NewMessages returns a Messages that uses stream.
func NewMessages(stream io.ReadWriter) *Messages { return &Messages{stream: stream} }

// Send writes one message.
func (m *Messages) Send(kind byte, body []byte) error {
	message := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(body)))
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := m.stream.Write(append(message, body...))
	return err
}

// SendJSON writes v as one message.
func (m *Messages) SendJSON(kind byte, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return m.Send(kind, body)
}

// Receive reads one message.
func (m *Messages) Receive() (kind byte, body []byte, err error) {
	var header [5]byte
	if _, err := io.ReadFull(m.stream, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > maxString {
		return 0, nil, fmt.Errorf("message of %d bytes", size)
	}
	body = make([]byte, size)
	_, err = io.ReadFull(m.stream, body)
	return header[0], body, err
}

// Writer returns a writer that sends everything as messages of one kind.
func (m *Messages) Writer(kind byte) io.Writer { return kindWriter{m, kind} }

type kindWriter struct {
	messages *Messages
	kind     byte
}

func (w kindWriter) Write(p []byte) (int, error) {
	if err := w.messages.Send(w.kind, p); err != nil {
		return 0, err
	}
	return len(p), nil
}
