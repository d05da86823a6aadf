package zfs

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestVersionsThatMaySendEncryptedData(t *testing.T) {
	for isSafe, versions := range map[bool]string{
		true:  "2.2.8-1 2.2.10-pve1 2.3.3 2.3.9-0+deb13u1 2.4.0-rc1 3.0.0",
		false: "0.8.9 2.1.11-1+deb12u1 2.1.16 2.2.7 2.2.99-1 2.3.0 2.3.2-2 unknown",
	} {
		for version := range strings.FieldsSeq(versions) {
			if err := checkEncryptedStreams(version); (err == nil) != isSafe {
				t.Errorf("%s gives %v", version, err)
			}
		}
	}
}

func streamWith(order binary.AppendByteOrder, version, guid uint64) (stream []byte) {
	for _, field := range []uint64{0, streamMagic, version, 0, 0, guid, 0} {
		stream = order.AppendUint64(stream, field)
	}
	return stream
}

func TestPeekStream(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for i := range 200 {
		version, want := random.Uint64(), random.Uint64()
		stream := streamWith([]binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian}[i%2], version, want)
		got, err := PeekStream(bufio.NewReader(bytes.NewReader(stream)))
		if isSingle := version%4 == 1; isSingle != (err == nil) || isSingle && got != fmt.Sprint(want) {
			t.Fatalf("%x gives %s, %v", stream, got, err)
		}
	}
}

// The client has no runner, so any command would panic.
func TestReceiveRefusesOtherStreams(t *testing.T) {
	for _, stream := range [][]byte{nil, make([]byte, 100), streamWith(binary.LittleEndian, 2, 7), streamWith(binary.LittleEndian, 1, 8)} {
		if err := new(Client).Receive(t.Context(), ReceiveSpec{Snapshot: "tank/v@s", GUID: "7"}, bytes.NewReader(stream)); !errors.Is(err, ErrBadStream) {
			t.Errorf("%x gives %v", stream, err)
		}
	}
}

func FuzzPeekStream(f *testing.F) {
	f.Add(streamWith(binary.LittleEndian, 1, 7))
	f.Fuzz(func(t *testing.T, stream []byte) {
		r := bufio.NewReader(bytes.NewReader(stream))
		guid, err := PeekStream(r)
		if rest, _ := io.ReadAll(r); !bytes.Equal(rest, stream) || (guid == "") != errors.Is(err, ErrBadStream) {
			t.Fatalf("got %q, %v and the rest %x", guid, err, rest)
		}
	})
}
