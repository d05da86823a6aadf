package manifest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Tree holds the result of zfs.Client.Tree, with each clone after its origin.
type Tree []*Entry

// Entry is a filesystem or zvol below the parent.
type Entry struct {
	zfs.Dataset
	// Path is the name relative to the parent.
	Path string
	// Snapshots are sorted oldest first.
	Snapshots []zfs.Dataset
	// Bookmarks has only those of rounds.
	Bookmarks []zfs.Dataset
	// Origin is the dataset of which this one is a clone, and OriginGUID is the cloned snapshot. Both are
	// unset if that dataset is outside the parent.
	Origin     *Entry
	OriginGUID string
}

// GUID returns the GUID of a dataset or snapshot.
func GUID(d zfs.Dataset) string {
	guid, _ := d.Value("guid")
	return guid
}

// ShortName returns the name of a snapshot or bookmark without its dataset.
func ShortName(snapshot zfs.Dataset) string {
	_, name := Split(snapshot)
	return name
}

// Split returns the dataset and the short name of a snapshot or bookmark.
func Split(snapshot zfs.Dataset) (dataset, name string) {
	dataset, name, _ = zfs.CutSnapshot(strings.Replace(snapshot.Name, "#", "@", 1))
	return dataset, name
}

// NewTree groups a listing that is sorted oldest first.
func NewTree(parent string, list []zfs.Dataset) Tree {
	var tree Tree
	byName, guids := map[string]*Entry{}, map[string]string{}
	for _, d := range list {
		if _, _, isBookmark := zfs.CutBookmark(d.Name); !isBookmark && !d.Snapshot() {
			byName[d.Name] = &Entry{Dataset: d, Path: strings.TrimPrefix(d.Name, parent+"/")}
			tree = append(tree, byName[d.Name])
		}
	}
	for _, d := range list {
		if of, _, isSnapshot := zfs.CutSnapshot(d.Name); isSnapshot && byName[of] != nil {
			byName[of].Snapshots, guids[d.Name] = append(byName[of].Snapshots, d), GUID(d)
		}
		if of, _, _ := zfs.CutBookmark(d.Name); record.IsRoundBookmark(d.Name) && byName[of] != nil {
			byName[of].Bookmarks = append(byName[of].Bookmarks, d)
		}
	}
	for _, e := range tree {
		origin, _ := e.Value("origin")
		if of, _, _ := zfs.CutSnapshot(origin); guids[origin] != "" {
			e.Origin, e.OriginGUID = byName[of], guids[origin]
		}
	}
	depth := func(e *Entry) (n int) {
		for ; e.Origin != nil && n < len(tree); e = e.Origin { // a listing during `zfs promote` can have a cycle
			n++
		}
		return n
	}
	slices.SortStableFunc(tree, func(a, b *Entry) int { return depth(a) - depth(b) })
	return tree
}

// IsVolume reports whether the entry is a volume or a tombstone, even a damaged one.
func (e *Entry) IsVolume() bool { return IsVolumeName(e.Path) && record.IsMarked(e.Dataset) }

// IsContainer reports whether the entry is one of the datasets that each pool has.
func (e *Entry) IsContainer() bool {
	return e.Path == record.TombstoneDir || e.Path == record.IncomingDir
}

// IsScratch reports whether a name below the parent is that of a temporary dataset of a backup or a restore.
func IsScratch(path string) bool {
	name, isIncoming := strings.CutPrefix(path, record.IncomingDir+"/")
	isChild := isIncoming && !strings.Contains(name, "/")
	hasScratchName := strings.HasPrefix(name, record.BackupPrefix) || strings.HasPrefix(name, record.RestorePrefix)
	return isChild && hasScratchName
}

// Has reports whether the entry itself has a property.
func (e *Entry) Has(property string) bool {
	_, has := e.Own(property)
	return has
}

// UUID returns the stored UUID, or "".
func (e *Entry) UUID() string { return record.UUIDOf(e.Dataset) }

// Index returns the position of a snapshot, or -1.
func (e *Entry) Index(guid string) int {
	return slices.IndexFunc(e.Snapshots, func(s zfs.Dataset) bool { return GUID(s) == guid })
}

// Newest returns the GUID of the newest snapshot, or "".
func (e *Entry) Newest() string {
	if len(e.Snapshots) == 0 {
		return ""
	}
	return GUID(e.Snapshots[len(e.Snapshots)-1])
}

// Encryption returns the source of the entry's key.
func (e *Entry) Encryption() Encryption {
	switch root := e.EncryptionRoot(); {
	case root == "":
		return ""
	case strings.HasPrefix(e.Name, root+"/"):
		return ParentKey
	}
	return OwnKey
}

// Find returns the entry with a path, or nil.
func (t Tree) Find(path string) *Entry {
	if i := slices.IndexFunc(t, func(e *Entry) bool { return e.Path == path }); i >= 0 {
		return t[i]
	}
	return nil
}

// Incoming returns record.IncomingDir, which has no name if it is missing.
func (t Tree) Incoming() zfs.Dataset { return cmp.Or(t.Find(record.IncomingDir), &Entry{}).Dataset }

// Volumes returns the volumes and tombstones.
func (t Tree) Volumes() Tree {
	return slices.DeleteFunc(slices.Clone(t), func(e *Entry) bool { return !e.IsVolume() })
}

// RoundSnapshots returns the snapshots whose names start with the prefix, and that nothing else needs.
func (t Tree) RoundSnapshots(prefix string) (list []zfs.Dataset) {
	for _, e := range t {
		for _, s := range e.Snapshots {
			if record.IsRoundSnapshot(s.Name) && record.EndsWithVolume(s) && strings.HasPrefix(ShortName(s), prefix) {
				list = append(list, s)
			}
		}
	}
	return list
}

// Names returns the names of datasets or snapshots.
func Names(list []zfs.Dataset) (names []string) {
	for _, d := range list {
		names = append(names, d.Name)
	}
	return names
}
