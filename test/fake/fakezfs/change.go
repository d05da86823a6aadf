package fakezfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Create implements controller.ZFS. If a value is invalid, nothing is created.
func (f *ZFS) Create(ctx context.Context, s zfs.Spec) error {
	return do0(ctx, f, "create", s.Name, func() error {
		n, err := f.newDataset(s)
		if err != nil {
			return err
		}
		f.nodes[s.Name] = n
		return nil
	})
}

// newDataset returns a dataset without adding it to the pool. It runs the checks of
// zfs_do_create, zfs_create in libzfs and the kernel, in that order.
func (f *ZFS) newDataset(s zfs.Spec) (*node, error) {
	t := zfs.Filesystem
	if s.VolumeBytes > 0 {
		t = zfs.Volume
	}
	if err := checkNewName(s.Name); err != nil {
		return nil, err
	}
	values, err := newValues(t, s.Name, s.Properties)
	if err != nil {
		return nil, err
	}
	up, err := f.parentForNew(s.Name)
	if err != nil {
		return nil, err
	}
	if s.Key == nil && f.keyMissing(up) { // unlike a clone, which uses its origin's key and does not need it loaded
		return nil, refuse(zfs.ErrNoKey, "cannot create '%s': encryption root's key is not loaded or provided", s.Name)
	}
	if s.Key != nil && len(s.Key) != zfs.KeyBytes {
		return nil, refuse(nil, "cannot create '%s': Raw key too short or too long (expected 32).", s.Name)
	}
	n := f.newNode(s.Name, t)
	n.setRawKey(s.Key)
	if t == zfs.Volume {
		n.blockBytes, n.blockSource = 8192, "default"
		if b, ok := values["volblocksize"]; ok {
			n.blockBytes, _ = strconv.ParseInt(b, 10, 64)
			n.blockSource = "-"
			delete(values, "volblocksize")
		}
		// zfs_do_create rounds up an unaligned size, whereas `zfs set` rejects it.
		n.volBytes = (s.VolumeBytes + n.blockBytes - 1) / n.blockBytes * n.blockBytes
		if _, given := values["refreservation"]; !given && !s.Thin {
			values["refreservation"] = auto
		}
		n.freshTill = time.Now().Add(f.fresh)
	}
	n.local = values
	n.resolveAuto()
	return n, f.fitsNew(n, up)
}

func checkNewName(name string) error {
	err := checkName(name)
	if err == nil && strings.Contains(name, "@") {
		return refuse(zfs.ErrBadValue, "cannot create '%s': snapshot delimiter '@' is not expected here", name)
	}
	if err != nil {
		return refuse(zfs.ErrBadValue, "cannot create '%s': %s", name, err)
	}
	return nil
}

// newValues validates and returns the properties of a new dataset.
func newValues(t zfs.Type, name string, list []zfs.Setting) (map[string]string, error) {
	values := map[string]string{}
	for _, p := range list {
		if _, twice := values[p.Name]; twice {
			return nil, refuse(zfs.ErrBadValue, "property '%s' specified multiple times", p.Name)
		}
		v, err := checkProperty(t, p)
		if err != nil {
			return nil, refuse(zfs.ErrBadValue, "cannot create '%s': %s", name, err)
		}
		values[p.Name] = v
	}
	return values, nil
}

// parentForNew checks that a dataset can be created at name and returns its parent.
func (f *ZFS) parentForNew(name string) (*node, error) {
	up := f.nodes[parent(name)]
	switch {
	case parent(name) == "":
		return nil, refuse(zfs.ErrNoParent, "cannot create '%s': missing dataset name", name)
	case up == nil:
		return nil, refuse(zfs.ErrNoParent, "cannot create '%s': parent does not exist", name)
	case up.typ != zfs.Filesystem:
		return nil, refuse(nil, "cannot create '%s': parent is not a filesystem", name)
	case f.nodes[name] != nil:
		return nil, refuse(zfs.ErrExists, "cannot create '%s': dataset already exists", name)
	case strings.Count(name, "/") >= maxNesting:
		return nil, refuse(zfs.ErrBadValue, "cannot create '%s': name is too deep", name)
	}
	return up, nil
}

// fitsNew returns an error if a new dataset exceeds its parent's space or its own quotas.
func (f *ZFS) fitsNew(n, up *node) error {
	reserved := max(n.number("refreservation"), n.number("reservation"))
	room := f.room(up)
	if q := n.number("quota"); q > 0 {
		room = min(room, q)
	}
	q := n.number("refquota")
	if max(reserved, n.unique) > room || q > 0 && (q < n.data || q < n.number("refreservation")) {
		return refuse(zfs.ErrNoSpace, "cannot create '%s': out of space", n.name)
	}
	return nil
}

// resolveAuto replaces refreservation=auto with a number of bytes.
func (n *node) resolveAuto() {
	if n.local["refreservation"] == auto {
		n.local["refreservation"] = bytesText(volumeReservation(n.volBytes, n.blockBytes))
	}
}

// checkProperty validates a property and returns its canonical value.
func checkProperty(t zfs.Type, p zfs.Setting) (string, error) {
	if isUserProperty(p.Name) {
		return p.Value, checkUserProperty(p.Name, p.Value)
	}
	return canonical(t, p.Name, p.Value)
}

// Destroy implements controller.ZFS. A mounted filesystem that nobody uses is
// unmounted first, as zfs-destroy(8) does.
func (f *ZFS) Destroy(ctx context.Context, name string) error {
	return do0(ctx, f, "destroy", name, func() error { return f.destroy(name) })
}

func (f *ZFS) destroy(name string) error {
	if strings.Contains(name, "@") {
		n, err := f.findSnapshot(name)
		if err != nil {
			return err
		}
		return f.destroySnapshot(n)
	}
	n, err := f.find(name)
	if err != nil {
		return err
	}
	if len(f.children(n)) > 0 || len(f.snapshots(n)) > 0 {
		return refuse(zfs.ErrDependents, "cannot destroy '%s': %s has children\nuse '-r' to destroy the following datasets:", name, n.typ)
	}
	if n.busy() && n.mountedAt != "" {
		return refuse(zfs.ErrBusy, "cannot unmount '%s': pool or dataset is busy", n.mountedAt)
	}
	if n.busy() {
		return refuse(zfs.ErrBusy, "cannot destroy '%s': dataset is busy", name)
	}
	if n.mountedAt != "" {
		if err := f.unmount(n); err != nil {
			return err
		}
	}
	f.remove(n)
	return nil
}

func (f *ZFS) destroySnapshot(n *node) error {
	if len(f.clones(n)) > 0 {
		return refuse(zfs.ErrDependents, "cannot destroy '%s': snapshot has dependent clones\nuse '-R' to destroy the following datasets:", n.name)
	}
	if n.userRefs > 0 || len(n.holds) > 0 {
		return refuse(zfs.ErrBusy, "cannot destroy snapshot %s: dataset is busy", n.name)
	}
	f.remove(n)
	return nil
}

// remove removes a dataset from the pool. If it was the last clone of a snapshot marked for
// deferred destroy, the snapshot is removed too.
func (f *ZFS) remove(n *node) {
	delete(f.nodes, n.name)
	if n.snapshot && !n.overwritten {
		f.successor(n).unique += n.unique
	}
	if n.content != "" {
		_ = os.RemoveAll(n.content)
	}
	if n.origin != nil {
		f.finishDeferredDestroy(n.origin)
	}
}

// successor returns the next snapshot of a snapshot's dataset, or else the dataset itself.
func (f *ZFS) successor(snapshot *node) *node {
	next := f.nodes[parent(snapshot.name)]
	for _, s := range f.snapshots(next) {
		if s.txg > snapshot.txg && (!next.snapshot || s.txg < next.txg) {
			next = s
		}
	}
	return next
}

// Set implements controller.ZFS.
func (f *ZFS) Set(ctx context.Context, name string, s zfs.Setting) error {
	return do0(ctx, f, "set", name, func() error {
		n, err := f.find(name)
		if err != nil {
			return err
		}
		return f.set(n, s)
	})
}

// SetAll implements controller.ZFS.
func (f *ZFS) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	return do0(ctx, f, "set", name, func() error {
		n, err := f.find(name)
		if err != nil {
			return err
		}
		return f.set(n, list...)
	})
}

// set mimics zfs_prop_set_list. libzfs rejects invalid values before anything is set. The
// kernel continues after a failed property and retries it once at the end.
func (f *ZFS) set(n *node, list ...zfs.Setting) error {
	values := map[string]string{}
	for _, s := range list {
		if _, twice := values[s.Name]; twice {
			return refuse(zfs.ErrBadValue, "property '%s' specified multiple times", s.Name)
		}
		v, err := n.settable(s)
		if err == nil && s.Name == "copies" && v == "3" && f.encryptionRoot(n) != nil {
			err = errors.New("encrypted datasets cannot have 3 copies")
		}
		if err != nil {
			return refuse(zfs.ErrBadValue, "cannot set property for '%s': %s", n.name, err)
		}
		values[s.Name] = v
	}
	volBytes, synthetic := n.volBytes, n.synthesize(values)
	var first error
	for range 2 {
		first = nil
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if err := f.apply(n, name, values[name]); err != nil {
				first = cmp.Or(first, err)
				continue
			}
			delete(values, name)
		}
	}
	if first != nil && synthetic {
		n.volBytes = volBytes // libzfs sets it back
	}
	return first
}

// settable checks that s can be set on n and returns its canonical value.
func (n *node) settable(s zfs.Setting) (string, error) {
	v, err := checkProperty(n.typ, s)
	switch bytes, _ := strconv.ParseInt(v, 10, 64); {
	case err != nil:
		return "", err
	case n.snapshot && !isUserProperty(s.Name):
		return "", errors.New("this property can not be modified for snapshots")
	case natives[s.Name].once:
		return "", fmt.Errorf("'%s' is readonly", s.Name)
	case s.Name == "volsize" && bytes == 0:
		return "", errors.New("'volsize' cannot be zero")
	case s.Name == "volsize" && bytes%n.blockBytes != 0:
		return "", fmt.Errorf("'volsize' must be a multiple of volume block size (%d)", n.blockBytes)
	}
	return v, nil
}

// synthesize resolves refreservation=auto. It reports whether it also adjusted the
// reservation of a thick zvol to a new size.
func (n *node) synthesize(values map[string]string) bool {
	volBytes := n.volBytes
	synthetic := false
	if size, ok := values["volsize"]; ok {
		volBytes, _ = strconv.ParseInt(size, 10, 64)
		_, given := values["refreservation"]
		have := n.number("refreservation")
		if synthetic = !given && have > 0 && have == volumeReservation(n.volBytes, n.blockBytes); synthetic {
			values["refreservation"] = auto
		}
	}
	if values["refreservation"] == auto {
		values["refreservation"] = bytesText(volumeReservation(volBytes, n.blockBytes))
	}
	return synthetic
}

// apply sets one property as the kernel does.
func (f *ZFS) apply(n *node, name, value string) error {
	bytes, _ := strconv.ParseInt(value, 10, 64)
	switch name {
	case "volsize":
		if n.receiving != nil {
			return refuse(zfs.ErrBusy, "cannot set property for '%s': dataset is busy", n.name)
		}
		if f.keyMissing(n) {
			return refuse(nil, "cannot set property for '%s': permission denied", n.name)
		}
		n.volBytes = bytes // shrinking silently discards data
		return nil
	case "refquota":
		if bytes > 0 && (bytes < n.data || bytes < n.number("refreservation")) {
			return refuse(zfs.ErrBadValue, "cannot set property for '%s': size is less than current used or reserved space", n.name)
		}
	case "quota":
		if bytes > 0 && (bytes < f.used(n) || bytes < n.number("reservation")) {
			return refuse(zfs.ErrBadValue, "cannot set property for '%s': size is less than current used or reserved space", n.name)
		}
	case "refreservation":
		if err := f.fits(n, bytes); err != nil {
			return err
		}
	case "reservation":
		if more := max(bytes, f.used(n)) - max(n.number("reservation"), f.used(n)); more > f.room(f.above(n)) {
			return refuse(zfs.ErrNoSpace, "cannot set property for '%s': size is greater than available space", n.name)
		}
	}
	n.local[name] = value
	return nil
}

// fits refuses a refreservation that the pool cannot give or the refquota
// forbids.
func (f *ZFS) fits(n *node, bytes int64) error {
	more := max(bytes, n.unique) - max(n.number("refreservation"), n.unique)
	q := n.number("refquota")
	if more > f.room(n) || q > 0 && bytes > q {
		return refuse(zfs.ErrNoSpace, "cannot set property for '%s': size is greater than available space", n.name)
	}
	return nil
}

func (f *ZFS) above(n *node) *node {
	if up := f.nodes[parent(n.name)]; up != nil {
		return up
	}
	return n
}

// Inherit implements controller.ZFS. A property that is not set is a success.
func (f *ZFS) Inherit(ctx context.Context, name, property string) error {
	return do0(ctx, f, "inherit", name, func() error {
		n, err := f.find(name)
		if err != nil {
			return err
		}
		p, isNative := natives[property]
		switch {
		case isNative && p.own:
			return refuse(zfs.ErrBadValue, "'%s' property cannot be inherited", property)
		case !isNative && !isUserProperty(property):
			return refuse(nil, "invalid property '%s'", property)
		case !isNative:
			if err := checkUserProperty(property, ""); err != nil {
				return refuse(nil, "%s", err)
			}
		}
		delete(n.local, property)
		delete(n.received, property) // without -S a received value is hidden too
		return nil
	})
}

// Rename implements controller.ZFS. The dataset keeps its properties, snapshots and
// children. Mount points do not move.
func (f *ZFS) Rename(ctx context.Context, from, to string) error {
	return do0(ctx, f, "rename", from, func() error {
		n, err := f.find(from)
		if err != nil {
			return err
		}
		if to == from {
			return nil
		}
		if err := checkName(to); err != nil {
			return refuse(zfs.ErrBadValue, "cannot rename to '%s': %s", to, err)
		}
		up := f.nodes[parent(to)]
		switch {
		case n.snapshot != strings.Contains(to, "@"), n.snapshot && parent(from) != parent(to):
			return refuse(zfs.ErrBadValue, "cannot rename to '%s': snapshots must be part of same dataset", to)
		case up == nil:
			return refuse(zfs.ErrNoParent, "cannot create '%s': parent does not exist", to)
		case f.nodes[to] != nil:
			return refuse(zfs.ErrExists, "cannot rename '%s': dataset already exists", from)
		case strings.HasPrefix(to, from+"/"):
			return refuse(zfs.ErrBadValue, "cannot rename to '%s': New dataset name cannot be a descendant of current dataset name", to)
		case !n.snapshot && up.typ != zfs.Filesystem:
			return refuse(nil, "cannot create '%s': parent is not a filesystem", to)
		case f.leavesEncryptionRoot(n, up):
			return refuse(nil, "cannot rename '%s': cannot move encrypted child outside of its encryption root", from)
		case parent(from) != parent(to) && f.overQuota(up):
			return refuse(zfs.ErrNoSpace, "cannot rename '%s': out of space", from)
		}
		return f.move(from, to)
	})
}

// move renames a dataset and its descendants.
func (f *ZFS) move(from, to string) error {
	moved := map[string]*node{}
	for old, n := range f.nodes {
		rest, below := strings.CutPrefix(old, from)
		if !below || rest != "" && rest[0] != '/' && rest[0] != '@' {
			continue
		}
		if len(to+rest) > maxDatasetName {
			return refuse(zfs.ErrBadValue, "cannot rename '%s': dataset name is too long", from)
		}
		moved[rest] = n
	}
	for rest := range moved {
		delete(f.nodes, from+rest)
	}
	for rest, n := range moved {
		n.name = to + rest
		f.nodes[n.name] = n
	}
	return nil
}
