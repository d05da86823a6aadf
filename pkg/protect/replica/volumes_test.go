package replica_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file changes a pool as the controller would, and compares two pools.

const publication = `tarn:node.node-1={"nodeID":"node-1@192.0.2.2"}`

func settings(text string) (list []zfs.Setting) {
	for word := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(word, "=")
		list = append(list, zfs.Setting{Name: name, Value: value})
	}
	return list
}

func (h *host) child(name string) string { return h.parent + "/" + name }

func (h *host) get(name string) zfs.Dataset {
	h.t.Helper()
	d, err := h.Get(h.t.Context(), h.child(name))
	h.must(err)
	return d
}

func (h *host) set(name, properties string) {
	h.must(h.SetAll(h.t.Context(), h.child(name), settings(properties)))
}

func (h *host) rename(from, to string) { h.must(h.Rename(h.t.Context(), h.child(from), h.child(to))) }

func (h *host) write(name, data string) { h.Write(h.child(name), data) }

// spec describes a zvol if its name starts with "disk", and otherwise a filesystem.
func (h *host) spec(name string) zfs.Spec {
	s, protocol := zfs.Spec{Name: h.child(name), Thin: true}, volume.NFS
	if strings.HasPrefix(name, "disk") {
		s.VolumeBytes, s.Properties, protocol = 8<<20, settings("volmode=dev"), volume.ISCSI
	}
	params, err := class.NewRules([]string{"tank"}, volume.Protocols(), "").Parse(protocol, nil)
	h.must(err)
	marks, err := record.VolumeSettings(name, volume.NewUUID(), params, nil, 8<<20)
	h.must(err)
	s.Properties = append(s.Properties, marks...)
	return s
}

// create creates volumes whose data is their name. A name that ends with "secret" gets a key.
func (h *host) create(names ...string) {
	for _, name := range names {
		s := h.spec(name)
		if strings.HasSuffix(name, "secret") {
			s.Key = zfs.NewKey()
			h.must(recordOf(s.Key).AddTo(&s))
		}
		h.must(h.Create(h.t.Context(), s))
		h.write(name, name)
	}
}

func recordOf(key []byte) record.Key {
	return record.Key{ID: "key", Current: record.WrappedKey{KMS: "plain", Ciphertext: key}}
}

func (h *host) rekey(name string) {
	root, key := h.get(name).EncryptionRoot(), zfs.NewKey()
	h.must(h.ChangeKey(h.t.Context(), root, key))
	for _, e := range h.tree() {
		if e.EncryptionRoot() == root {
			h.must(h.WriteRecord(h.t.Context(), e.Dataset, recordOf(key)))
		}
	}
}

// snapshot creates a CSI snapshot, unless its name is automatic or starts with "foreign".
func (h *host) snapshot(name string) {
	failures, err := h.SnapshotEach(h.t.Context(), []string{h.child(name)})
	if h.must(errors.Join(err, failures[h.child(name)])); !strings.Contains(name, "@foreign") && !record.IsAutomatic(name) {
		h.set(name, `tarn:name="snapshot"`)
	}
}

func (h *host) clone(snapshot, name string) {
	s := h.spec(name)
	if of, _, _ := zfs.CutSnapshot(snapshot); strings.HasSuffix(of, "secret") {
		key, err := record.ReadKey(h.get(of))
		h.must(errors.Join(err, key.AddTo(&s)))
	}
	h.must(h.Clone(h.t.Context(), h.child(snapshot), s))
}

func (h *host) trash(name string) string {
	tombstone := record.TombstoneDir + "/" + name + "." + record.UUIDOf(h.get(name))
	h.rename(name, tombstone)
	return tombstone
}

// destroyAfter destroys the snapshots of a volume that are newer than the given one, or all of them.
func (h *host) destroyAfter(name, guid string) {
	for _, e := range h.tree() {
		if e.Path == name {
			failures, err := h.DestroyEach(h.t.Context(), manifest.Names(e.Snapshots[e.Index(guid)+1:]))
			h.must(errors.Join(append(slices.Collect(maps.Values(failures)), err)...))
		}
	}
}

// remove destroys a volume as DeleteVolume does.
func (h *host) remove(name string) {
	s, _ := record.DestroyedSetting(h.get(record.IncomingDir), record.UUIDOf(h.get(name)))
	h.must(h.SetAll(h.t.Context(), h.child(record.IncomingDir), []zfs.Setting{s}))
	h.lose(name)
}

// lose destroys a volume as `zfs destroy -r` does.
func (h *host) lose(name string) {
	h.destroyAfter(name, "")
	h.must(h.Destroy(h.t.Context(), h.child(name)))
}

func (h *host) rollBack(snapshot string) {
	name, _, _ := zfs.CutSnapshot(snapshot)
	h.destroyAfter(name, manifest.GUID(h.get(snapshot)))
	e := h.tree().Find(name)
	for _, b := range e.Bookmarks {
		if b.Bytes("createtxg") > e.Snapshots[len(e.Snapshots)-1].Bytes("createtxg") {
			h.must(h.DestroyBookmark(h.t.Context(), h.child(name), manifest.ShortName(b)))
		}
	}
	h.must(h.Rollback(h.t.Context(), h.child(snapshot)))
}

func (h *host) tree() manifest.Tree {
	list, err := h.Tree(h.t.Context(), h.parent)
	h.must(err)
	return manifest.NewTree(h.parent, list)
}

// describe returns what must be equal on both hosts. It fails if a volume keeps old snapshots or bookmarks of rounds.
func (h *host) describe() string {
	var lines []string
	for _, e := range h.tree() {
		isOnlyOrigin := strings.HasPrefix(e.Path, ".obsolete.") && slices.ContainsFunc(e.Snapshots, func(s zfs.Dataset) bool { return len(s.Clones()) > 0 })
		if isOnlyOrigin || e.Path == record.TombstoneDir || e.Path == record.IncomingDir || strings.HasPrefix(e.Path, record.DivergedPrefix) {
			continue
		}
		line := fmt.Sprintf("%s %s %.40q %v", e.Path, e.Encryption(), h.Read(e.Name), manifest.PropertiesOf(e.Dataset))
		for _, s := range e.Snapshots {
			if name := manifest.ShortName(s); record.IsMarked(s) && !record.IsHiddenName(name) || record.IsScheduled(name) {
				line += fmt.Sprint(" @", name, " ", manifest.GUID(s), manifest.PropertiesOf(s))
			}
		}
		if rounds := (manifest.Tree{e}).RoundSnapshots(""); len(rounds) > 1 {
			h.t.Fatalf("snapshots pile up: %q", manifest.Names(rounds))
		}
		if len(e.Bookmarks) > 0 {
			h.t.Fatalf("bookmarks are left: %q", manifest.Names(e.Bookmarks))
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (h *host) wantEqual() {
	h.t.Helper()
	if own, other := h.describe(), h.other.describe(); own != other {
		h.t.Fatalf("%s has\n%s\nbut %s has\n%s", h.parent, own, h.other.parent, other)
	}
}

// sync runs a round that must succeed, and compares the hosts.
func (h *host) sync() {
	h.t.Helper()
	h.sent = nil
	h.must(h.pool.Sync(h.t.Context()))
	h.wantEqual()
}

// wantStreams expects the given numbers of full, incremental and resumed streams since the last sync or migration.
func (h *host) wantStreams(full, incremental, resumed int) {
	h.t.Helper()
	var got [3]int
	for _, s := range h.sent {
		got[max(min(len(s.From), 1), min(len(s.Token), 2))]++
	}
	if want := [3]int{full, incremental, resumed}; got != want {
		h.t.Errorf("got %v full, incremental and resumed streams, want %v: %+v", got, want, h.sent)
	}
}

func (h *host) wantData(name, want string) {
	h.t.Helper()
	if got := h.Read(h.child(name)); got != want {
		h.t.Fatalf("%s has %.40q, want %.40q", h.child(name), got, want)
	}
}

// wantUsable expects that a standby can read and unlock all its volumes.
func (h *host) wantUsable() {
	h.t.Helper()
	if c, err := h.pool.Verify(h.t.Context()); err != nil || len(c.Faults) > 0 {
		h.t.Fatalf("the standby is not usable: %v %q", err, c.Faults)
	}
}

// wantDiverged expects the data of the kept datasets, in sorted order.
func (h *host) wantDiverged(want ...string) {
	h.t.Helper()
	h.must(h.pool.Measure(h.t.Context()))
	var got []string
	for _, name := range h.pool.Status().Diverged {
		got = append(got, h.Read(name))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		h.t.Errorf("the kept data is %q, want %q", got, want)
	}
}

func (h *host) migrate(ctx context.Context, maxPause time.Duration) error {
	h.sent = nil
	s, err := h.pool.Migrate(ctx, replica.MigrateRequest{To: h.other.address.Addr().String(), MaxPause: maxPause}, func(replica.Progress) {})
	if len(s.Obstacles) > 0 {
		return errors.New(strings.Join(s.Obstacles, "; "))
	}
	return err
}

// wantConcern expects some texts in the status after a check. Without texts, it expects no concern.
func (h *host) wantConcern(texts ...string) {
	h.t.Helper()
	h.must(errors.Join(h.pool.Check(h.t.Context()), h.pool.Measure(h.t.Context())))
	got := strings.Join(h.pool.Status().Concerns, "\n")
	if (got == "") != (len(texts) == 0) || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
		h.t.Fatalf("%s has the concerns %q, want %q", h.parent, got, texts)
	}
}

// wantValues expects the properties of a dataset, in the form of settings. An unset property has an empty value.
func (h *host) wantValues(dataset, want string) {
	h.t.Helper()
	d, err := h.Get(h.t.Context(), dataset)
	h.must(err)
	for _, s := range settings(want) {
		if got, _ := d.Value(s.Name); got != s.Value {
			h.t.Errorf("%s has %s=%s, want %s", dataset, s.Name, got, s.Value)
		}
	}
}

func (h *host) accept() {
	h.t.Helper()
	_, err := h.pool.Repairs().Accept(h.t.Context(), false)
	h.must(err)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}
