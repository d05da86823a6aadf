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
	if offset%int64(len(zeros)) != 0 { // as with O_DIRECT
		return 0, syscall.EINVAL
	}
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
		w := &sparseWriter{to: d, buffer: make([]byte, 0, (1+random.IntN(8))*len(zeros))}
		for part := range slices.Chunk(image, 1+random.IntN(len(image))) {
			if n, err := w.Write(part); n != len(part) || err != nil {
				t.Fatalf("seed %d: wrote %d of %d bytes: %v", seed, n, len(part), err)
			}
		}
		if err := w.flush(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if !bytes.Equal(d.content, image) || w.length() != int64(len(image)) || w.hasData != (marks > 0) || d.written > marks*len(zeros) {
			t.Fatalf("seed %d: the copy differs, or %d written bytes do not fit %d marks", seed, d.written, marks)
		}
	}
}

func TestSparseWriterReturnsErrors(t *testing.T) {
	for name, content := range map[string][]byte{
		"before a hole":    slices.Concat([]byte{1}, zeros[:], zeros[:]),
		"at the end":       {1},
		"in a full buffer": slices.Concat([]byte{1}, bytes.Repeat(zeros[:], 9)),
	} {
		full := &sparseWriter{to: &disk{}, buffer: make([]byte, 0, 4*len(zeros))}
		if _, err := full.Write(content); errors.Is(err, syscall.ENOSPC) != (len(content) >= cap(full.buffer)) {
			t.Errorf("the error of the write %s is %v", name, err)
		}
		if err := full.flush(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("the error %s is %v", name, err)
		}
	}
}

func TestSparseWriterReportsProgress(t *testing.T) {
	var reports []int64
	w := &sparseWriter{buffer: make([]byte, 0, chunkBytes), progress: func(done int64) { reports = append(reports, done) }}
	_, err := w.Write(make([]byte, 2*progressBytes+chunkBytes))
	if want := []int64{progressBytes, 2 * progressBytes}; err != nil || !slices.Equal(reports, want) {
		t.Errorf("the reports are %v instead of %v: %v", reports, want, err)
	}
}
