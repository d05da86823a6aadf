package mapper

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The kernel reports a table in the format of the request.
func TestTablesSurviveEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(limit int) string { return strings.Repeat("x", random.IntN(limit)) }
	for range 500 {
		want := Device{Name: text(128), UUID: text(129), Table: Table{Sectors: random.Uint64(), Target: text(16), Params: text(5000), IsReadOnly: random.IntN(2) == 0}}
		if random.IntN(2) == 0 {
			want.Table.TailSectors, want.Table.TailParams = 1+random.Uint64N(2048), text(50)
		}
		buf, err1 := request{name: want.Name, uuid: want.UUID, table: &want.Table}.encode(1)
		r, err2 := parseReply(buf)
		got, err3 := r.device()
		if err := errors.Join(err1, err2, err3); err != nil || got != want {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}
	if _, err := (request{name: strings.Repeat("x", 128)}).encode(1); err == nil {
		t.Error("a long name was truncated")
	}
}

func nameEntry(name string, next uint32) []byte {
	return append(binary.NativeEndian.AppendUint32(binary.NativeEndian.AppendUint64(nil, 1), next), name+"\x00"...)
}

func TestParseNames(t *testing.T) {
	first := nameEntry("one", 16)
	if got, err := parseNames(slices.Concat(first, nameEntry("two", 0))); err != nil || !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("two names: %q, %v", got, err)
	}
	if got, err := parseNames(make([]byte, 64)); err != nil || got != nil {
		t.Errorf("no name: %q, %v", got, err)
	}
	if _, err := parseNames(first); err == nil {
		t.Error("a truncated list was accepted")
	}
}

func FuzzReply(f *testing.F) {
	valid, _ := request{name: "a", table: &Table{Target: "zero"}}.encode(1)
	f.Add(valid)
	f.Add(nameEntry("one", 1))
	f.Fuzz(func(t *testing.T, buf []byte) {
		r, _ := parseReply(buf)
		d, _ := r.device()
		names, _ := parseNames(buf)
		if text := d.Name + d.Table.Params + strings.Join(names, ""); strings.Contains(text, "\x00") {
			t.Errorf("read past the end of a string: %q", text)
		}
	})
}
