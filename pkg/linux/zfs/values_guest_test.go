//go:build guest

package zfs_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// imitation returns a value that looks like a record in the default output of `zfs get -H`.
func imitation(dataset, property string) string {
	return "x\tlocal\n" + dataset + "\t" + property + "\tforged"
}

// wantValues checks a listing's datasets and their own values of one property.
func (w *world) wantValues(list []zfs.Dataset, err error, property string, want map[string]string) {
	w.Helper()
	w.works(err)
	equal(w, "the number of datasets", len(list), len(want))
	for _, d := range list {
		value, _ := d.Own(property)
		equal(w, property+" of "+d.Name, value, want[d.Name])
		equal(w, "publications of "+d.Name, len(d.LocalPrefix("tarn:node.")), 0)
	}
}

func TestGuestValuesCannotChangeRecords(t *testing.T) {
	for name, check := range map[string]func(w *world, v string){
		"local": func(w *world, v string) {
			z := w.zvol("z", 1<<20, "tarn:name=z", "a:note="+imitation(v, "tarn:node.n"), "b:note="+imitation(w.at("ghost"), "tarn:name"))
			list, err := w.Children(w.Context(), w.parent)
			w.wantValues(list, err, "tarn:name", map[string]string{v: "v", z: "z"})
			for _, d := range list {
				equal(w, d.Name+" is a zvol", d.Type() == zfs.Volume, d.Name == z)
			}
		},
		"inherited": func(w *world, v string) {
			w.must(w.admin.Put(w.parent, "a:note", imitation(v, "tarn:name")))
			d, above, err := w.GetWithParent(w.Context(), v)
			w.wantValues([]zfs.Dataset{d, above}, err, "tarn:name", map[string]string{v: "v", w.parent: ""})
			note, _ := d.Value("a:note")
			equal(w, "the inherited value", note, imitation(v, "tarn:name"))
		},
		"received": func(w *world, v string) {
			w.must(w.admin.Put(v, "a:note", imitation(v, "tarn:name")), w.admin.Receive(v))
			w.wantValues([]zfs.Dataset{w.get(v)}, nil, "tarn:name", map[string]string{v: "v"})
		},
		"snapshot": func(w *world, v string) {
			s, value := v+"@s", imitation(v, "tarn:name")+imitation(v+"@ghost", "tarn:name")+"\n"
			w.must(w.Snapshot(w.Context(), zfs.SnapshotSpec{Names: []string{s}, Properties: settings("tarn:name=" + value)}))
			w.wantValues([]zfs.Dataset{w.get(s)}, nil, "tarn:name", map[string]string{s: value})
			list, err := w.Snapshots(w.Context(), w.parent)
			w.wantValues(list, err, "tarn:name", map[string]string{s: value})
			list, err = w.Inventory(w.Context(), w.parent)
			w.wantValues(list, err, "tarn:name", map[string]string{v: "v", s: value})
		},
		"findbyproperty": func(w *world, v string) {
			value := "x\nghost\tforged"
			w.must(w.admin.Put(v, "tarn:uuid", value))
			byValue, err := w.FindByProperty(w.Context(), "tarn:uuid")
			w.works(err)
			equal(w, "the dataset of the forged value", byValue["forged"], "")
			equal(w, "the dataset of the real value", byValue[value], v)
		},
		"mountpoint": func(w *world, _ string) {
			// The value imitates a second line of the `zfs list` that go-zfs runs.
			dir := "/x\toff\tfilesystem" + strings.Repeat("\t0", 6) + "\nx\t-\t0\t7\t/y"
			m := w.fs("m", "canmount=off", "mountpoint="+dir)
			available, err := w.Available(w.Context(), m)
			w.works(err)
			equal(w, "space is available", available > 1<<20, true)
			w.wantValues([]zfs.Dataset{w.get(m)}, nil, "mountpoint", map[string]string{m: dir})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := guestWorld(t)
			check(w, w.fs("v", "tarn:name=v"))
		})
	}
}
