package sendstream

import (
	"io"
	"math"
	"slices"
)

// ChangedObjects returns the sorted numbers of the objects whose content a filesystem's stream writes or frees.
// The number of a file's object is its inode number. A change of only a file's attributes does not count.
//
// The result can also have unchanged files without any data, because ZFS repeats the holes that have no birth time
// (traverse_visitbp in module/zfs/dmu_traverse.c).
func ChangedObjects(stream io.Reader, want GUIDs) ([]uint64, error) {
	var objects []uint64
	var previousKind uint64
	err := scan(stream, objsetFilesystem, want, func(r *record) error {
		kind, object := r.kind(), r.uint64At(8)
		isWrite := kind == typeWrite || kind == typeWriteEmbedded
		// ZFS describes all objects in a changed block of dnodes, and follows each with the endless hole behind its last
		// block (dump_dnode in module/zfs/dmu_send.c). That hole grows only by a truncation, which sets the file's times.
		isHoleBehindTheEnd := kind == typeFree && previousKind == typeObject && r.uint64At(24) == math.MaxUint64
		// With compression, a block of written zeros becomes a hole.
		isHoleInside := kind == typeFree && !isHoleBehindTheEnd
		isListed := len(objects) > 0 && objects[len(objects)-1] == object
		if (isWrite || isHoleInside) && !isListed {
			objects = append(objects, object)
		}
		previousKind = kind
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(objects)
	return slices.Compact(objects), nil
}
