package handshake

import (
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
)

func TestDialRejectsAnotherProtocol(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			io.WriteString(c, strings.Repeat("x", initBytes))
			io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	if _, err := Dial(t.Context(), l.Addr().(*net.TCPAddr).AddrPort()); !errors.Is(err, errProtocol) {
		t.Fatal(err)
	}
}

func FuzzParseResponse(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 100 {
		f.Add(random.Uint32(), []uint16{0, 1, 0x8304, 0x8308, uint16(random.Uint32())}[i%5])
	}
	f.Fuzz(func(t *testing.T, result uint32, status uint16) {
		var reply [responseBytes]byte
		binary.LittleEndian.PutUint32(reply[8:], result)
		binary.LittleEndian.PutUint16(reply[22:], status)
		c, err := parseResponse(reply)
		refusal := map[uint16]error{0x8304: ErrUnknownSubsystem, 0x8308: ErrUnknownHost}[status]
		if (err == nil) != (status&0xffe == 0) || refusal != nil && err != refusal || err == nil && c != (Controller{uint16(result), reply[10]&2 != 0}) {
			t.Fatalf("got %+v, %v", c, err)
		}
	})
}
