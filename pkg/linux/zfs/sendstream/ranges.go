package sendstream

import (
	"fmt"
	"io"
	"math"
)

// A zvol has one object for its blocks, and one for its size.
const dataObject, sizeObject = 1, 2

// Range is a part of a zvol that was written, or that is now a hole. Ranges come in no particular order.
// A hole can be older than the base of the stream, and can reach beyond the end of the zvol.
type Range struct {
	Start, End int64
	IsHole     bool
}

// Read passes each range of a zvol's stream to visit. The ranges are complete only if it returns nil.
func Read(stream io.Reader, want GUIDs, visit func(Range)) error {
	return scan(stream, objsetZvol, want, func(r *record) error { return r.reportRange(visit) })
}

func (r *record) reportRange(visit func(Range)) error {
	object, offset, length := r.uint64At(8), r.uint64At(16), r.uint64At(24)
	switch r.kind() {
	case typeWrite:
		offset, length = r.uint64At(24), r.uint64At(32)
	case typeFree, typeWriteEmbedded:
	case typeFreeObjects:
		if count := r.uint64At(16); object <= dataObject && count > dataObject-object {
			return fmt.Errorf("%w: it frees the zvol's object", ErrUnsupported)
		}
		return nil
	default:
		return nil
	}
	isHole := r.kind() == typeFree
	if object != dataObject && object != sizeObject || !isHole && length > maxBlockBytes {
		return fmt.Errorf("%w: it changes %d bytes of object %d", ErrUnsupported, length, object)
	}
	// The hole behind the last block has the length 2^64-1.
	start := min(offset, math.MaxInt64)
	if end := start + min(length, math.MaxInt64-start); object == dataObject && start < end {
		visit(Range{int64(start), int64(end), isHole})
	}
	return nil
}
