package zfs_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// lookupSamples creates datasets and snapshots that together have each property of Lookup in
// each form. It returns their names.
func (w *world) lookupSamples() []string {
	w.Helper()
	ctx, long := w.Context(), strings.Repeat("x", 8000)
	w.must(w.admin.Put(w.parent, "a:inherited", "two\nlines\tand a tab"))
	plain := w.fs("plain", "tarn:name=plain", "tarn:empty=")
	tuned := w.fs("tuned", "atime=off", "canmount=noauto", "refquota=33554432", "refreservation=1048576", "reservation=2097152")
	received := w.fs("received", "tarn:name=received", "canmount=off", "mountpoint=none")
	large := w.fs("large", "a:1="+long, "a:2="+long, "a:3="+long)
	zvol := w.zvol("zvol", 1<<20, "volblocksize=32768")
	w.fs("fast", "sync=disabled")
	synced := []string{w.zvol("always", 1<<20, "sync=always"), w.zvol("standard", 1<<20, "sync=standard"), w.zvol("fast/zvol", 1<<20)}
	w.must(w.admin.Receive(received), w.admin.TakeSnapshot(zvol+"@s"),
		w.Snapshot(ctx, zfs.SnapshotSpec{Names: []string{plain + "@s"}, Properties: settings("tarn:size=1")}),
		w.Clone(ctx, plain+"@s", zfs.Spec{Name: w.at("clone")}),
		w.Create(ctx, zfs.Spec{Name: w.at("open"), Key: zfs.NewKey()}),
		w.Create(ctx, zfs.Spec{Name: w.at("locked"), Key: zfs.NewKey()}), w.admin.TakeSnapshot(w.at("locked@s")), w.UnloadKey(ctx, w.at("locked")))
	release, err := w.admin.HoldSnapshot(zvol + "@s")
	w.must(err)
	w.Cleanup(release)
	return append(synced, plain, plain+"@s", tuned, w.fs("tuned/child"), received, large, zvol, zvol+"@s", w.at("clone"), w.at("open"), w.at("locked"), w.at("locked@s"))
}

// sameAsGet expects that Lookup and Get agree about a dataset.
func (w *world) sameAsGet(name string) {
	w.Helper()
	got, err := w.Lookup(w.Context(), name)
	w.works(err)
	want := w.get(name)
	equal(w, name+": the type", got.Type(), want.Type())
	for property := range strings.FieldsSeq(`atime canmount sync refquota volblocksize volsize refreservation reservation usedbydataset usedbyrefreservation
		clones userrefs encryptionroot guid keystatus logicalreferenced referenced a:inherited a:3 tarn:name tarn:empty tarn:size`) {
		g, _ := got.Value(property)
		v, _ := want.Value(property)
		equal(w, name+": "+property, g, v)
	}
	equal(w, name+": has available space", got.Bytes("available") > 0, want.Bytes("available") > 0) // the amount varies
	for property := range strings.FieldsSeq("canmount mountpoint sync a:inherited tarn:name tarn:empty tarn:size") {
		for source, read := range map[string]func(zfs.Dataset, string) (string, bool){"own": zfs.Dataset.Own, "local": zfs.Dataset.Local} {
			g, gotOK := read(got, property)
			v, wantOK := read(want, property)
			equal(w, name+": "+property+" is "+source, gotOK, wantOK)
			equal(w, name+": "+source+" "+property, g, v)
		}
	}
	_, more := got.Value("compression")
	equal(w, name+": has other properties", more, false)
}

// sameAsChildren expects that ScanChildren and Children agree about each child with brief
// properties.
func (w *world) sameAsChildren() {
	w.Helper()
	found := map[string]bool{}
	got, err := w.ScanChildren(w.Context(), w.parent, func(d zfs.Dataset) { found[d.Name] = true })
	w.works(err)
	want, err := w.Children(w.Context(), w.parent)
	w.works(err)
	describe := func(list []zfs.Dataset) string {
		var lines []string
		for _, d := range list {
			for _, property := range d.Brief().OwnPropertyNames("") {
				value, _ := d.Own(property)
				_, local := d.Local(property)
				lines = append(lines, fmt.Sprintf("%s %s=%.20q local=%t found=%t\n", d.Name, property, value, local, found[d.Name]))
			}
		}
		slices.Sort(lines)
		return strings.Join(lines, "")
	}
	equal(w, "the list", describe(got), describe(want))
	equal(w, "the number of children found", len(found), len(got))
}

var lookupRules = []rule{
	{"Lookup and ScanChildren agree with Get and Children", func(w *world) {
		for _, name := range w.lookupSamples() {
			w.sameAsGet(name)
		}
		w.sameAsChildren()
		w.sameAsGet(w.fs("elsewhere", "mountpoint=/nowhere", "canmount=off"))
		w.sameAsChildren()
		_, err := w.ScanChildren(w.Context(), w.at("none"), func(zfs.Dataset) {})
		w.fails(err, zfs.ErrNoParent)
	}},
	{"Space agrees with Get", func(w *world) {
		limited := w.fs("limited", "quota=33554432", "refquota=16777216", "refreservation=1048576", "mountpoint=/nowhere", "canmount=off")
		for _, name := range []string{limited, w.zvol("limited/z", 1<<20)} {
			got, err := w.Space(w.Context(), name)
			w.works(err)
			equal(w, name+": the space", got, w.get(name).Space())
		}
		_, err := w.Space(w.Context(), w.at("none"))
		w.fails(err, zfs.ErrNotExist)
	}},
	{"Lookup sees what an administrator has just done", func(w *world) {
		name := w.zvol("z", 1<<20, "tarn:name=z")
		w.sameAsGet(name)
		w.must(w.admin.Put(name, "tarn:name", "other"))
		w.sameAsGet(name)
		w.retryWhile(func() error { return w.Destroy(w.Context(), name) }, zfs.ErrBusy)
		_, err := w.Lookup(w.Context(), name)
		w.fails(err, zfs.ErrNotExist)
		_, err = w.Lookup(w.Context(), name+"@s")
		w.fails(err, zfs.ErrNoParent)
		w.sameAsGet(w.fs("z"))
	}},
}
