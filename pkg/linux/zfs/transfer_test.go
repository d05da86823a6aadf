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

func TestReceiveError(t *testing.T) {
	const largeDnodes = 1 << 25
	for _, c := range []struct {
		text  string
		cause error
		want  string
	}{
		{"checksum mismatch or incomplete stream.\nPartially received snapshot is saved.", ErrBadStream, "incomplete stream."},
		{"failed to read from stream", ErrBadStream, "from stream"},
		{"kernel modules must be upgraded to receive this stream.", ErrMismatch, "tank/v as invalid"},
		{"incremental send stream requires -L (--large-block), to match previous receive.", ErrMismatch, "previous receive."},
		{"most recent snapshot of tank/v does not\nmatch incremental source", ErrMismatch, "does not match incremental source"},
		{"destination tank/v has been modified\nsince most recent snapshot", nil, "has been modified"},
		{"IV set guid mismatch.", ErrMismatch, "guid mismatch."},
		{"invalid backup stream", ErrMismatch, "backup stream"},
		{"destination tank/v space quota exceeded.", ErrQuota, "exceeded."},
		{"out of space", ErrNoSpace, "out of space"},
		{"dataset is busy", ErrBusy, "busy"},
		{"pool must be upgraded to receive this stream.", nil, "features large_dnode: enable them with `zpool set feature@NAME=enabled tank`"},
	} {
		err := receiveError("cannot receive incremental stream: "+c.text, "tank/v", largeDnodes)
		if !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%q gives %q, want the end %q", c.text, err, c.want)
		}
		for _, kind := range []error{ErrBadStream, ErrMismatch, ErrQuota, ErrNoSpace, ErrBusy} {
			if got := errors.Is(err, kind); got != errors.Is(c.cause, kind) {
				t.Errorf("%q has the cause %q: %t", c.text, kind, got)
			}
		}
	}
}
