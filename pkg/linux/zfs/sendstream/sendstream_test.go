package sendstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"
)

var guids = GUIDs{From: 0xfedcba9876543210, To: 0x8123456789abcdef}

// encode lays out a record from its fields in the order of zfs_ioctl.h, so it shares no offset with the parser.
func encode(kind, payloadBytes uint32, fields ...any) []byte {
	var text bytes.Buffer
	var announced uint32
	if kind == typeBegin {
		announced = payloadBytes
	}
	for _, field := range append([]any{kind, announced}, fields...) {
		if err := binary.Write(&text, binary.NativeEndian, field); err != nil {
			panic(err)
		}
	}
	return slices.Concat(text.Bytes(), make([]byte, 312-text.Len()), bytes.Repeat([]byte{typeEnd}, int(payloadBytes)))
}

func begin(version uint64, objset, payloadBytes uint32) []byte {
	return encode(typeBegin, payloadBytes, uint64(magic), version, uint64(0), objset, uint32(0), guids.To, guids.From)
}

func write(object, offset, length, compressed uint64) []byte {
	payload, method := length, byte(0)
	if compressed > 0 {
		payload, method = compressed, 15
	}
	return encode(typeWrite, uint32(payload), object, [2]uint32{23}, offset, length, guids.To, [8]byte{7, 1, method}, [5]uint64{1, 2, 3, 4, 5}, compressed)
}

func free(object, offset, length uint64) []byte {
	return encode(typeFree, 0, object, offset, length, guids.To)
}

var first, last = begin(1, 3, 0), encode(typeEnd, 0, [4]uint64{}, guids.To)

func rangesOf(stream io.Reader, want GUIDs) (list []Range, err error) {
	err = Read(stream, want, func(r Range) { list = append(list, r) })
	return list, err
}

func drawStream(t *rapid.T) (stream []byte, want []Range) {
	stream = begin(1|rapid.Uint64().Draw(t, "features")&harmlessFeatures<<2, 3, rapid.Uint32Range(0, 999).Draw(t, "key"))
	for _, kind := range rapid.SliceOfN(rapid.IntRange(0, 8), 0, 20).Draw(t, "records") {
		object, offset := rapid.Uint64Range(1, 2).Draw(t, "object"), rapid.Uint64Range(0, 1<<50).Draw(t, "offset")
		length, small := uint64(512)<<rapid.IntRange(0, 15).Draw(t, "shift"), rapid.Uint32Range(1, 112).Draw(t, "small")
		if kind == 0 {
			length = min(length, 4096)
		}
		padded, end := (small+7)/8*8, int64(offset+length)
		stream = append(stream, [][]byte{
			write(object, offset, min(length, 4096), 0),
			write(object, offset, length, uint64(small)),
			encode(typeWriteEmbedded, padded, object, offset, length, guids.To, [8]byte{15}, uint32(length), small),
			free(object, offset, length),
			free(object, offset, math.MaxUint64),
			encode(typeObject, padded, object, [3]uint32{23, 0, 512}, small, [4]byte{}, uint32(0), guids.To),
			encode(typeObject, 320, object, [3]uint32{23, 0, 512}, small, [4]byte{}, uint32(320), guids.To),
			encode(typeFreeObjects, 0, uint64(3), length, guids.To),
			encode(typeObjectRange, 0, uint64(0), uint64(32), guids.To),
		}[kind]...)
		if kind == 4 {
			end = math.MaxInt64
		}
		if object == 1 && kind <= 4 {
			want = append(want, Range{int64(offset), end, kind >= 3})
		}
	}
	return append(stream, last...), want
}

func TestEachRangeIsReported(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stream, want := drawStream(t)
		if got, err := rangesOf(iotest.OneByteReader(bytes.NewReader(stream)), guids); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	})
}

// A cut stream must not count as unsupported, because its disk would then be read whole.
func TestCutStreamFails(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stream, _ := drawStream(t)
		for _, length := range []int{len(stream) - len(last), rapid.IntRange(0, len(stream)-1).Draw(t, "length")} {
			if _, err := rangesOf(bytes.NewReader(stream[:length]), guids); err == nil || errors.Is(err, ErrUnsupported) {
				t.Fatalf("%d of %d bytes: got %v", length, len(stream), err)
			}
		}
	})
}

func TestStreamOfOtherSnapshotsFails(t *testing.T) {
	for _, want := range []GUIDs{{To: guids.To}, {From: 1, To: guids.To}, {From: guids.From, To: 1}} {
		if got, err := rangesOf(bytes.NewReader(slices.Concat(first, free(1, 0, 512), last)), want); err == nil || got != nil {
			t.Errorf("%v: got %v, %v", want, got, err)
		}
	}
}

// The flag 1<<30 is that of OpenZFS for tiny directories, which changes no record.
func TestAHarmlessFeatureIsAccepted(t *testing.T) {
	if _, err := rangesOf(bytes.NewReader(slices.Concat(begin(1|1<<32, 3, 0), last)), guids); err != nil {
		t.Error(err)
	}
}

func TestUnknownFormsAreRefused(t *testing.T) {
	for name, records := range map[string][][]byte{
		"a filesystem":       {begin(1, 2, 0)},
		"a compound stream":  {begin(2, 3, 0)},
		"a resumed stream":   {begin(1|1<<22, 3, 0)},
		"a redacted stream":  {begin(1|1<<23, 3, 0)},
		"a future feature":   {begin(1|1<<40, 3, 0)},
		"no beginning":       {},
		"two beginnings":     {first, first},
		"two ends":           {first, last},
		"a reference":        {first, encode(6, 0, [3]uint64{1, 0, 512}, guids.To)},
		"another GUID":       {first, encode(typeFree, 0, [4]uint64{1, 0, 512, 7})},
		"a third object":     {first, write(3, 0, 512, 0)},
		"a huge block":       {first, write(1, 0, 1<<40, 512)},
		"a destroyed object": {first, encode(typeFreeObjects, 0, [2]uint64{0, 2}, guids.To)},
	} {
		if _, err := rangesOf(bytes.NewReader(append(slices.Concat(records...), last...)), guids); !errors.Is(err, ErrUnsupported) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(slices.Concat(first, free(1, 1024, math.MaxUint64), write(1, 0, 512, 8), last))
	f.Add(slices.Concat(first, write(1, math.MaxInt64-1, 8, 0), last))
	f.Fuzz(func(t *testing.T, stream []byte) {
		list, err := rangesOf(bytes.NewReader(stream), guids)
		for _, r := range list {
			if r.Start < 0 || r.End <= r.Start || !r.IsHole && r.End-r.Start > maxBlockBytes {
				t.Fatalf("got the range %v", r)
			}
		}
		if err == nil && !bytes.HasPrefix(stream[len(stream)-len(last):], last[:4]) {
			t.Fatal("a stream without an end was accepted")
		}
	})
}
