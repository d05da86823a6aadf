package sendstream

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

var firstOfFilesystem = begin(1, 2, 0)

// describe returns the two records that ZFS sends for each object in a changed block of dnodes.
func describe(object uint64) []byte {
	dnode := encode(typeObject, 168, object, [3]uint32{19, 44, 512}, uint32(168), [4]byte{}, uint32(0), guids.To)
	return slices.Concat(dnode, free(object, 512, math.MaxUint64))
}

func drawFilesystem(t *rapid.T) (stream []byte, want []uint64) {
	stream = begin(1|rapid.Uint64().Draw(t, "features")&harmlessFeatures<<2, 2, rapid.Uint32Range(0, 999).Draw(t, "key"))
	changed := map[uint64]bool{}
	for _, object := range rapid.SliceOfN(rapid.Uint64Range(1, 12), 0, 10).Draw(t, "objects") {
		changes := [][]byte{
			write(object, 0, 512, 0),
			write(object, 1<<17, 1<<17, 40),
			encode(typeWriteEmbedded, 16, object, uint64(0), uint64(512), guids.To, [8]byte{15}, uint32(512), uint32(11)),
			free(object, 0, 512),
			free(object, 0, math.MaxUint64),
		}
		others := [][]byte{
			encode(typeSpill, 1024, object, uint64(1024), guids.To),
			encode(typeSpill, 512, object, uint64(1024), guids.To, [8]byte{0, 15}, uint64(512)),
			encode(typeFreeObjects, 0, object+1, uint64(30), guids.To),
			encode(typeObjectRange, 0, uint64(0), uint64(32), guids.To),
		}
		records := slices.Concat(changes, others)
		stream = append(stream, describe(object)...)
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(records)-1), 0, 3).Draw(t, "records") {
			stream = append(stream, records[i]...)
			if i < len(changes) {
				changed[object] = true
			}
		}
	}
	return append(stream, last...), slices.Sorted(maps.Keys(changed))
}

func TestOnlyObjectsWithOtherContentAreReported(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stream, want := drawFilesystem(t)
		if got, err := ChangedObjects(bytes.NewReader(stream), guids); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	})
}

func TestDoubtfulStreamGivesNoObjects(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stream, _ := drawFilesystem(t)
		cut := stream[:rapid.IntRange(0, len(stream)-1).Draw(t, "length")]
		if got, err := ChangedObjects(bytes.NewReader(cut), guids); err == nil || got != nil {
			t.Fatalf("a cut stream: got %v, %v", got, err)
		}
		if got, err := ChangedObjects(bytes.NewReader(stream), GUIDs{From: 1, To: guids.To}); err == nil || got != nil {
			t.Fatalf("another base: got %v, %v", got, err)
		}
	})
	if _, err := ChangedObjects(bytes.NewReader(slices.Concat(first, last)), guids); !errors.Is(err, ErrUnsupported) {
		t.Errorf("a zvol: got %v", err)
	}
}

func FuzzChangedObjects(f *testing.F) {
	f.Add(slices.Concat(firstOfFilesystem, describe(9), write(9, 0, 512, 8), describe(2), free(2, 0, 512), last))
	f.Fuzz(func(t *testing.T, stream []byte) {
		objects, err := ChangedObjects(bytes.NewReader(stream), guids)
		if !slices.IsSorted(objects) {
			t.Fatalf("got the objects %v", objects)
		}
		if err == nil && !bytes.HasPrefix(stream[len(stream)-len(last):], last[:4]) {
			t.Fatal("a stream without an end was accepted")
		}
	})
}
