package restore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

type disk struct {
	content []byte
	written int
}

func (d *disk) WriteAt(p []byte, offset int64) (int, error) {
	if int(offset)+len(p) > len(d.content) {
		return 0, syscall.ENOSPC
	}
	d.written += len(p)
	return copy(d.content[offset:], p), nil
}

func TestSparseWriterSkipsOnlyZeros(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		image, marks := make([]byte, 1+random.IntN(20*len(zeros))), random.IntN(6)
		for range marks { // at and beside the edges of blocks
			image[min(max(random.IntN(21)*len(zeros)+random.IntN(3)-1, 0), len(image)-1)] = 1
		}
		d := &disk{content: make([]byte, len(image))}
		w := &sparseWriter{to: d}
		for part := range slices.Chunk(image, 1+random.IntN(len(image))) {
			if n, err := w.Write(part); n != len(part) || err != nil {
				t.Fatalf("seed %d: wrote %d of %d bytes: %v", seed, n, len(part), err)
			}
		}
		if !bytes.Equal(d.content, image) || w.offset != int64(len(image)) || w.hasData != (marks > 0) || d.written > marks*len(zeros) {
			t.Fatalf("seed %d: the copy differs, or %d written bytes and %+v do not fit %d marks", seed, d.written, w, marks)
		}
	}
}

func TestSparseWriterReturnsErrors(t *testing.T) {
	for name, w := range map[string]struct {
		offset  int64
		content []byte
	}{
		"before a hole":   {0, slices.Concat([]byte{1}, zeros[:], zeros[:])},
		"at the end":      {0, []byte{1}},
		"of a checkpoint": {checkpointBytes - 1, []byte{0}},
	} {
		full := &sparseWriter{to: &disk{}, offset: w.offset, checkpoint: func(int64) error { return syscall.ENOSPC }}
		if _, err := full.Write(w.content); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("the error %s is %v", name, err)
		}
	}
}
