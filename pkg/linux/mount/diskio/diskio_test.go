package diskio

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func randomFile(t *testing.T, size int) (path string, data []byte) {
	t.Helper()
	path, data = filepath.Join(t.TempDir(), "disk"), make([]byte, size)
	if _, err := rand.NewChaCha8([32]byte{}).Read(data); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, data
}

func TestReadSamplesRegionsInOrder(t *testing.T) {
	const size = 3 * bufferBytes
	path, data := randomFile(t, size)
	rapid.Check(t, func(t *rapid.T) {
		var regions []Region
		var got, want bytes.Buffer
		for range rapid.IntRange(1, 3).Draw(t, "regions") {
			offset := rapid.Int64Range(0, size).Draw(t, "offset")
			length := rapid.Int64Range(0, size-offset).Draw(t, "length")
			regions = append(regions, Region{offset, length})
			want.Write(data[offset : offset+length])
		}
		if err := serve(ReadArgs(path, Cached, regions...), &got); err != nil {
			t.Fatal(err)
		}
		expected := Sample{Bytes: int64(want.Len()), NonZero: len(bytes.TrimLeft(want.Bytes(), "\x00")) > 0}
		copy(expected.Header[:], want.Bytes())
		if sample, err := ParseSample(got.Bytes()); err != nil || *sample != expected {
			t.Fatalf("the sample differs from the %d bytes of the regions: %v", want.Len(), err)
		}
	})
}

func TestPeekStopsOnlyAfterAFirstRegionWithData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, []byte("\x00\x00x"), 0o600); err != nil {
		t.Fatal(err)
	}
	zero, data := Region{0, 2}, Region{2, 1}
	for want, regions := range map[int64][]Region{1: {data, zero}, 5: {zero, data, zero}} {
		var got bytes.Buffer
		if err := serve(PeekArgs(path, Cached, regions...), &got); err != nil {
			t.Fatal(err)
		}
		if sample, err := ParseSample(got.Bytes()); err != nil || sample.Bytes != want || !sample.NonZero {
			t.Errorf("%v: want %d bytes with data, got %q: %v", regions, want, got.Bytes()[HeaderBytes:], err)
		}
	}
}

func TestSampleFindsAnyByteThatIsNotZero(t *testing.T) {
	data := make([]byte, 2*len(zeros)+1)
	for at := -1; at < len(data); at++ {
		clear(data)
		if at >= 0 {
			data[at] = 1
		}
		var s Sample
		s.add(data)
		s.add(zeros[:])
		if s.NonZero != (at >= 0) {
			t.Fatalf("byte %d: NonZero is %v", at, s.NonZero)
		}
	}
}

func TestIncompleteOutputIsNoSample(t *testing.T) {
	output := (&Sample{Bytes: 12345}).Encode()
	for n := range output {
		if _, err := ParseSample(output[:n]); err == nil {
			t.Fatalf("%d of %d bytes were accepted", n, len(output))
		}
	}
}

func TestFailuresNameTheirCause(t *testing.T) {
	path, _ := randomFile(t, 100)
	for want, args := range map[string][]string{
		"usage":          nil,
		"at byte 100":    ReadArgs(path, Cached, Region{50, 51}),
		"no such file":   ReadArgs(path+"2", Cached, Region{0, 1}),
		"neither":        ReadArgs(path, "fast", Region{0, 1}),
		"OFFSET+LENGTH":  ReadArgs(path, Cached, Region{-1, 1}),
		"invalid syntax": {"grow", path, "many"},
	} {
		if err := serve(args, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}

func FuzzParseRegion(f *testing.F) {
	f.Add("0+4096")
	f.Add("9223372036854775807+1")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parseRegion(text)
		if err != nil {
			return
		}
		if again, err := parseRegion(r.String()); err != nil || again != r || r.Offset+r.Length < 0 {
			t.Errorf("%q is %v, then %v, %v", text, r, again, err)
		}
	})
}

func TestUnmarkRemovesOnlyItsOwnMark(t *testing.T) {
	path, data := randomFile(t, 2*bufferBytes)
	run := func(args []string, wantMark string) {
		t.Helper()
		var out bytes.Buffer
		if err := errors.Join(serve(args, io.Discard), serve(PeekArgs(path, Cached, Region{0, HeaderBytes}), &out)); err != nil {
			t.Fatal(err)
		}
		if sample, err := ParseSample(out.Bytes()); err != nil || sample.Mark != wantMark {
			t.Fatalf("after %q, the mark is not %q: %v", args, wantMark, err)
		}
	}
	wantData := func() {
		t.Helper()
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("the disk has other data: %v", err)
		}
	}
	run(UnmarkArgs(path, Cached, "a"), "")
	wantData()
	run(MarkArgs(path, Cached, "a"), "a")
	run(UnmarkArgs(path, Cached, "b"), "a")
	run(UnmarkArgs(path, Cached, "a"), "")
	clear(data[len(data)-markBeforeEnd:][:markBytes])
	wantData()
}
