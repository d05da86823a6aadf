package mount

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// tablePath is this process's own mount table, proc(5).
const tablePath = "/proc/self/mountinfo"

// Info is one line of the mount table.
type Info struct {
	// Source is the source argument of mount(2): a device, HOST:/share, or any text.
	Source string
	// Target is the mount point, with symbolic links resolved by the kernel.
	Target string
	// Root is the path within the filesystem that appears at Target. It is "/" except for a bind
	// mount of a subdirectory or file.
	Root   string
	FSType string
	// Major and Minor are the filesystem's device number. For a filesystem on a disk, they
	// identify that disk.
	Major, Minor int
	// Options apply to this mount point. SuperOptions apply to all mounts of the filesystem.
	Options, SuperOptions []string
	ID, ParentID          int
	// PeerGroup is zero unless the mount is shared (mount_namespaces(7)).
	PeerGroup int
	// MasterGroup is zero unless the mount is a slave, which receives the mount events of that peer group.
	MasterGroup int
}

// Follows reports whether i receives the mount events of another mount, as its peer or its slave. A bind mount of
// a shared mount does, unless it was made private.
func (i Info) Follows(other Info) bool {
	return other.PeerGroup != 0 && (i.PeerGroup == other.PeerGroup || i.MasterGroup == other.PeerGroup)
}

// ReadOnly reports whether this mount or its whole filesystem is read-only.
func (i Info) ReadOnly() bool {
	return slices.Contains(i.Options, "ro") || slices.Contains(i.SuperOptions, "ro")
}

// Mounts returns the mount table, oldest mount first. It reads only /proc, so the call
// cannot hang on an unresponsive server.
//
// The table is parsed with the mountinfo package, because ParseMountInfo in mount-utils has
// two defects. ParseMountInfo fails if a mount has an empty source (mount -t tmpfs ""
// DIR), and splits paths at Unicode spaces.
func (m *Mounter) Mounts(ctx context.Context) ([]Info, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return readTable(m.table)
}

// Table returns the mount table of this process, oldest mount first.
func Table() ([]Info, error) { return readTable(tablePath) }

// Find searches this process's mount table and returns the oldest matching mount. It stops
// reading at the first match, which saves time on a host with thousands of mounts.
func Find(matches func(Info) bool) (Info, bool, error) {
	found, err := mountinfo.GetMounts(func(p *mountinfo.Info) (skip, stop bool) {
		ok := matches(newInfo(p))
		return !ok, ok
	})
	if err != nil {
		return Info{}, false, fmt.Errorf("cannot read the mount table: %w", err)
	}
	if len(found) == 0 {
		return Info{}, false, nil
	}
	return newInfo(found[0]), true, nil
}

// TableOf returns the mount table that a given process sees. The argument is the directory
// /proc/PID of that process.
func TableOf(process string) ([]Info, error) { return readTable(filepath.Join(process, "mountinfo")) }

func readTable(path string) ([]Info, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	parsed, err := mountinfo.GetMountsFromReader(bytes.NewReader(content), nil)
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	infos := make([]Info, len(parsed))
	for i, p := range parsed {
		infos[i] = newInfo(p)
	}
	return infos, nil
}

func newInfo(p *mountinfo.Info) Info {
	return Info{
		Source: p.Source, Target: p.Mountpoint, Root: p.Root, FSType: p.FSType,
		Major: p.Major, Minor: p.Minor,
		Options: splitOptions(p.Options), SuperOptions: splitOptions(p.VFSOptions),
		ID: p.ID, ParentID: p.Parent, PeerGroup: groupOf(p.Optional, "shared:"), MasterGroup: groupOf(p.Optional, "master:"),
	}
}

// groupOf returns N from an optional field such as "shared:N", or zero.
func groupOf(optional, tag string) int {
	for field := range strings.FieldsSeq(optional) {
		text, hasTag := strings.CutPrefix(field, tag)
		if group, err := strconv.Atoi(text); hasTag && err == nil {
			return group
		}
	}
	return 0
}

func splitOptions(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

// At returns the mounts at the given mount point, oldest first. The last mount is the
// visible one. Like mount(2), this method follows symbolic links in parent directories. It
// never accesses the mount point itself.
func (m *Mounter) At(ctx context.Context, target string) ([]Info, error) {
	table, err := m.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	return MountsAt(table, target), nil
}

// MountsAt is like At, for a caller that has read the table.
func MountsAt(table []Info, target string) []Info {
	target = filepath.Clean(target)
	found := filterByTarget(table, target)
	if len(found) == 0 {
		found = filterByTarget(table, resolveParent(target))
	}
	if len(found) > 1 {
		found = dropPropagatedCopies(table, found)
	}
	return found
}

func filterByTarget(table []Info, target string) []Info {
	var found []Info
	for _, i := range table {
		if i.Target == target {
			found = append(found, i)
		}
	}
	return found
}

// resolveParent resolves the symbolic links in the directory part of a path. It does not
// resolve the last component, because stat would hang if that component were an unresponsive
// mount.
func resolveParent(path string) string {
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return path
	}
	return filepath.Join(parent, filepath.Base(path))
}

// location identifies a file or directory by its filesystem's device number and its path
// within that filesystem.
type location struct {
	major, minor int
	root         string
}

// locate determines which filesystem contains a file, and the file's path within that
// filesystem. It uses the mount table and does not access the file itself.
func locate(table []Info, path string) (location, bool) {
	path = resolveParent(filepath.Clean(path))
	best := -1
	for n, i := range table {
		if !isWithin(path, i.Target) {
			continue
		}
		// Choose the longest matching mount point. If two are equal, choose the later mount, because
		// it hides the earlier one.
		if best < 0 || len(i.Target) >= len(table[best].Target) {
			best = n
		}
	}
	if best < 0 {
		return location{}, false
	}
	i := table[best]
	below := strings.TrimPrefix(path, strings.TrimSuffix(i.Target, "/"))
	return location{major: i.Major, minor: i.Minor, root: filepath.Join(i.Root, below)}, true
}

func isWithin(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}

func (i Info) location() location { return location{major: i.Major, minor: i.Minor, root: i.Root} }
