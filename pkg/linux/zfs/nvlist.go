package zfs

import (
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"
)

// nvlist is a decoded name-value list of the ZFS module. A value is a uint64, a string or an
// nvlist. Values of other types are nil.
type nvlist map[string]any

// The native encoding is a copy of the structures in include/sys/nvpair.h (nvs_native in
// module/nvpair/nvpair.c). The pairs of an embedded list follow the pair that contains the
// list. Four zero bytes end each list.
const (
	nvHeaderBytes = 12 // nvs_header_t, then the version and the flags of the outer list
	nvPairBytes   = 16 // nvpair_t
	nvListBytes   = 24 // nvlist_t
	nvEndBytes    = 4

	nvUniqueName = 1 // NV_UNIQUE_NAME

	// These are values of data_type_t.
	nvUint64     = 8
	nvString     = 9
	nvList       = 19
	nvListArray  = 20
	nvUint8Array = 26
)

var errBadNvlist = errors.New("the ZFS module returned a list that cannot be decoded")

// nvHeader returns the start of a list in the native encoding.
func nvHeader() []byte {
	isLittleEndian := binary.NativeEndian.AppendUint16(nil, 1)[0]
	return binary.NativeEndian.AppendUint32([]byte{0, isLittleEndian, 0, 0, 0, 0, 0, 0}, nvUniqueName)
}

func nvAlign(n int) int { return (n + 7) &^ 7 }

// decodeNvlist decodes a list in the native encoding. It skips the pairs of the outer list
// for which keep returns false.
func decodeNvlist(packed []byte, keep func(name []byte) bool) (nvlist, error) {
	if len(packed) < nvHeaderBytes || [2]byte(packed) != [2]byte(nvHeader()) {
		return nil, errBadNvlist
	}
	list, _, err := decodePairs(packed[nvHeaderBytes:], keep)
	return list, err
}

func keepAll([]byte) bool  { return true }
func keepNone([]byte) bool { return false }

// decodePairs decodes the pairs of one list, and returns the bytes after the list.
func decodePairs(b []byte, keep func(name []byte) bool) (list nvlist, rest []byte, err error) {
	for len(b) >= nvEndBytes {
		size := int(binary.NativeEndian.Uint32(b))
		if size == 0 {
			return list, b[nvEndBytes:], nil
		}
		if size < nvPairBytes || size > len(b) {
			break
		}
		nameEnd := nvPairBytes + int(binary.NativeEndian.Uint16(b[4:])) // includes a zero byte
		if nameEnd == nvPairBytes || nvAlign(nameEnd) > size {
			break
		}
		name, kind, raw := b[nvPairBytes:nameEnd-1], binary.NativeEndian.Uint32(b[12:]), b[nvAlign(nameEnd):size]
		b = b[size:]
		kept := keep(name)
		var value any
		switch {
		case kind == nvListArray, kind == nvUint64 && len(raw) != 8:
			err = errBadNvlist
		case kind == nvList && kept:
			value, b, err = decodePairs(b, keepAll)
		case kind == nvList:
			_, b, err = decodePairs(b, keepNone)
		case kind == nvUint64 && kept:
			value = binary.NativeEndian.Uint64(raw)
		case kind == nvString && kept:
			value = unix.ByteSliceToString(raw)
		}
		if err != nil {
			return nil, nil, err
		}
		if kept {
			if list == nil {
				list = nvlist{}
			}
			list[string(name)] = value
		}
	}
	return nil, nil, errBadNvlist
}

// appendPair appends one encoded pair with the given number of elements.
func appendPair(b []byte, name string, kind, elements int, value []byte) []byte {
	valueAt := nvAlign(nvPairBytes + len(name) + 1)
	size := valueAt + nvAlign(len(value))
	b = append(b, make([]byte, size)...)
	pair := b[len(b)-size:]
	binary.NativeEndian.PutUint32(pair, uint32(size))
	binary.NativeEndian.PutUint16(pair[4:], uint16(len(name)+1))
	binary.NativeEndian.PutUint32(pair[8:], uint32(elements))
	binary.NativeEndian.PutUint32(pair[12:], uint32(kind))
	copy(pair[nvPairBytes:], name)
	copy(pair[valueAt:], value)
	return b
}

// encodeKey returns the nvlist that loads a key, as lzc_load_key builds it in
// lib/libzfs_core/libzfs_core.c. The key is inside hidden_args, which ZFS does not write to the
// pool's history. The caller should clear the result after use.
func encodeKey(key []byte) []byte {
	var embedded [nvListBytes]byte
	binary.NativeEndian.PutUint32(embedded[4:], nvUniqueName)
	b := append(make([]byte, 0, 256+len(key)), nvHeader()...) // growing the slice would leave a copy of the key behind
	b = appendPair(b, "hidden_args", nvList, 1, embedded[:])
	b = appendPair(b, "wkeydata", nvUint8Array, len(key), key)
	return append(b, make([]byte, 2*nvEndBytes)...)
}
