package mount

import (
	"path/filepath"
	"slices"
	"strings"
)

// mountPointLocation returns the location of a mount point within the filesystem of the
// parent mount. It returns false if the parent mount is not in the table.
func mountPointLocation(table []Info, i Info) (location, bool) {
	at := slices.IndexFunc(table, func(parent Info) bool { return parent.ID == i.ParentID && parent.ID != i.ID })
	if at < 0 {
		return location{}, false
	}
	parent := table[at]
	return location{parent.Major, parent.Minor, filepath.Join(parent.Root, strings.TrimPrefix(i.Target, parent.Target))}, true
}

// IsPropagatedCopy reports whether two table entries are copies of one mount. If a directory
// is bind-mounted at a second path, the kernel copies each new mount below that directory to
// the second path. This requires shared propagation, which is systemd's default
// (mount_namespaces(7)). The copies are mounted and unmounted together.
func IsPropagatedCopy(table []Info, a, b Info) bool {
	if a.location() != b.location() {
		return false
	}
	one, found := mountPointLocation(table, a)
	other, both := mountPointLocation(table, b)
	return found && both && one == other
}

// dropPropagatedCopies takes the mounts at one mount point and filters out the duplicates
// that mount propagation created. Duplicates occur, for example, below a directory that is
// bind-mounted onto itself.
//
// Only the visible copy remains in the list. That is the copy whose parent mount is newest.
// A mount that is stacked on top of another mount in the list is never treated as a
// duplicate.
func dropPropagatedCopies(table, mounts []Info) []Info {
	position := func(i Info) int {
		return slices.IndexFunc(table, func(parent Info) bool { return parent.ID == i.ParentID })
	}
	layer := func(i Info) bool {
		return slices.ContainsFunc(mounts, func(parent Info) bool { return parent.ID == i.ParentID })
	}
	return slices.DeleteFunc(slices.Clone(mounts), func(i Info) bool {
		return !layer(i) && slices.ContainsFunc(mounts, func(j Info) bool {
			return j.ID != i.ID && !layer(j) && IsPropagatedCopy(table, i, j) && position(j) > position(i)
		})
	})
}

// Place identifies a mount point in any mount namespace. All copies of a mount have the same place.
type Place struct{ location }

// PlaceOf returns the place of a mount, or the zero value if its parent is not in the table.
func PlaceOf(table []Info, i Info) Place {
	at, _ := mountPointLocation(table, i)
	return Place{at}
}

// PlaceAt returns the place that the first mount at a path has or would have.
func PlaceAt(table []Info, path string) Place {
	path = resolveParent(path)
	at, _ := locate(table, filepath.Dir(path))
	at.root = filepath.Join(at.root, filepath.Base(path))
	return Place{at}
}
