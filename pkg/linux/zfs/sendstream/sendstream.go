// Package sendstream finds the changed ranges of a zvol, or the changed objects of a filesystem, in the output of
// `zfs send`. It reads only the headers of the records, so compressed and raw streams give the same result as plain
// ones. It verifies no checksum, and is meant for a pipe from this host's kernel.
package sendstream

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// ErrUnsupported means that a stream may describe changes in a way that this package cannot read.
var ErrUnsupported = errors.New("the stream of `zfs send` has an unknown form")

// GUIDs identifies the snapshots that a stream connects. From is zero for a full stream.
type GUIDs struct{ From, To uint64 }

// The types of dmu_replay_record_t, in include/sys/zfs_ioctl.h. The offsets in this file come from the same struct.
const (
	typeBegin         = 0
	typeObject        = 1
	typeFreeObjects   = 2
	typeWrite         = 3
	typeFree          = 4
	typeEnd           = 5
	typeSpill         = 7
	typeWriteEmbedded = 8
	typeObjectRange   = 9
)

const (
	magic         = 0x2f5bacbac
	maxBlockBytes = 16 << 20

	// These are the values of dmu_objset_type_t.
	objsetFilesystem, objsetZvol = 2, 3

	// The field drr_versioninfo has the kind of the stream in its two lowest bits, and the features above them.
	singleSnapshot = 1
	// harmlessFeatures has the values of DMU_BACKUP_FEATURE for spill blocks, embedded blocks, large structures,
	// tiny directories, compression and encryption. It lacks deduplicated, resumed and redacted streams, which omit writes.
	harmlessFeatures = 1<<2 | 1<<16 | 1<<17 | 1<<19 | 1<<22 | 1<<23 | 1<<24 | 1<<25 | 1<<27 | 1<<28 | 1<<29 | 1<<30
)

// guidOffsets has the position of drr_toguid in each type of record that can follow the first. That GUID proves
// that the previous payload had the expected length.
var guidOffsets = map[uint64]int{
	typeObject: 40, typeFreeObjects: 24, typeWrite: 40, typeFree: 32, typeEnd: 40, typeSpill: 24, typeWriteEmbedded: 32, typeObjectRange: 24,
}

type record [312]byte

func (r *record) uint32At(offset int) uint64 { return uint64(binary.NativeEndian.Uint32(r[offset:])) }
func (r *record) uint64At(offset int) uint64 { return binary.NativeEndian.Uint64(r[offset:]) }
func (r *record) kind() uint64               { return r.uint32At(0) }

// scan passes each record after the first to visit. The stream is complete only if scan returns nil.
func scan(stream io.Reader, objset uint64, want GUIDs, visit func(*record) error) error {
	var r record
	from := bufio.NewReaderSize(stream, 256<<10)
	if err := r.readAfter(0, from); err != nil {
		return err
	}
	if err := r.checkBegin(objset, want); err != nil {
		return err
	}
	for r.kind() != typeEnd {
		if err := r.readAfter(r.payloadBytes(), from); err != nil {
			return err
		}
		if offset, isKnown := guidOffsets[r.kind()]; !isKnown || r.uint64At(offset) != want.To {
			return fmt.Errorf("%w: a record of type %d is unexpected", ErrUnsupported, r.kind())
		}
		if err := visit(&r); err != nil {
			return err
		}
	}
	if _, err := from.ReadByte(); err != io.EOF {
		return cmp.Or(err, fmt.Errorf("%w: it continues after its last record", ErrUnsupported))
	}
	return nil
}

// readAfter skips a payload, and reads the next record.
func (r *record) readAfter(payloadBytes uint64, from *bufio.Reader) error {
	if payloadBytes > maxBlockBytes {
		return fmt.Errorf("%w: a record has %d bytes", ErrUnsupported, payloadBytes)
	}
	_, err := from.Discard(int(payloadBytes))
	if err == nil {
		_, err = io.ReadFull(from, r[:])
	}
	if err != nil {
		return fmt.Errorf("the stream of `zfs send` ends early: %w", err)
	}
	return nil
}

func (r *record) checkBegin(objset uint64, want GUIDs) error {
	version, got := r.uint64At(16), GUIDs{From: r.uint64At(48), To: r.uint64At(40)}
	switch {
	case r.kind() != typeBegin || r.uint64At(8) != magic || r.uint32At(32) != objset:
		return fmt.Errorf("%w: it does not begin with the expected kind of dataset", ErrUnsupported)
	case version&^(harmlessFeatures<<2) != singleSnapshot:
		return fmt.Errorf("%w: its version is %#x", ErrUnsupported, version)
	case got != want:
		return fmt.Errorf("the stream of `zfs send` leads from the GUID %d to %d, instead of from %d to %d", got.From, got.To, want.From, want.To)
	}
	return nil
}

// payloadBytes follows the macros DRR_*_PAYLOAD_SIZE, because the kernel sets drr_payloadlen only in the first record.
func (r *record) payloadBytes() uint64 {
	padded := func(bytes uint64) uint64 { return (bytes + 7) &^ 7 }
	switch r.kind() {
	case typeBegin:
		return r.uint32At(4)
	case typeObject:
		rawBonus, bonus := r.uint32At(36), r.uint32At(28)
		return cmp.Or(rawBonus, padded(bonus))
	case typeWrite:
		if isCompressed := r[50] != 0; isCompressed {
			return r.uint64At(96)
		}
		return r.uint64At(32)
	case typeSpill:
		rawBytes, plainBytes := r.uint64At(40), r.uint64At(16)
		return cmp.Or(rawBytes, plainBytes)
	case typeWriteEmbedded:
		return padded(r.uint32At(52))
	}
	return 0
}
