package rig

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MustCreate creates a volume.
func (e *Env) MustCreate(r provision.CreateRequest) volume.Volume {
	e.T.Helper()
	v, err := e.Create(e.T.Context(), r)
	Must(e.T, err)
	return v
}

// Datasets lists the datasets below the parent, except .tombstones and .incoming themselves.
func (e *Env) Datasets() []string {
	var list []string
	for _, name := range e.Pool.Names() {
		if rest, ok := strings.CutPrefix(name, Parent+"/"); ok && rest != ".tombstones" && rest != ".incoming" {
			list = append(list, rest)
		}
	}
	return list
}

// WantDatasets checks the result of Datasets.
func (e *Env) WantDatasets(want ...string) {
	e.T.Helper()
	if got := e.Datasets(); !slices.Equal(got, want) {
		e.T.Errorf("datasets are %q, want %q", got, want)
	}
}

// Replicate copies a volume to another dataset, as a backup tool does.
func (e *Env) Replicate(name, to string) {
	e.T.Helper()
	Must(e.T, e.Pool.Replicate(Parent+"/"+name, to, ""))
}

// Property returns the value of a property. It takes the full name of the dataset.
func (e *Env) Property(dataset, name string) string {
	e.T.Helper()
	d, err := e.Pool.Get(e.T.Context(), dataset)
	Must(e.T, err)
	value, _ := d.Value(name)
	return value
}

// WriteData puts one piece of data onto a volume.
func (e *Env) WriteData(name, protocol, data string) {
	e.T.Helper()
	if protocol == volume.ISCSI {
		Must(e.T, e.Pool.Write(Parent+"/"+name, 1<<20))
		e.Disk("/dev/zvol/" + Parent + "/" + name).Write([]byte(data))
		return
	}
	Must(e.T, os.WriteFile(filepath.Join(e.Pool.Content(Parent+"/"+name), "data"), []byte(data), 0o644))
}

// WantData checks the data that WriteData stored.
func (e *Env) WantData(name, protocol, want string) {
	e.T.Helper()
	var got []byte
	if protocol == volume.ISCSI {
		got = e.Disk("/dev/zvol/" + Parent + "/" + name).Data()
	} else {
		got, _ = os.ReadFile(filepath.Join(e.Pool.Content(Parent+"/"+name), "data"))
	}
	if string(got) != want {
		e.T.Errorf("%s holds %q, want %q", name, got, want)
	}
}

// Receive copies a volume like `zfs send -p` and `zfs receive`. It omits the publications,
// which only count as local properties.
func (e *Env) Receive(from, to string) {
	e.T.Helper()
	Must(e.T, e.Pool.TakeSnapshot(Parent+"/"+from+"@"+to))
	Must(e.T, e.Pool.MakeClone(Parent+"/"+from+"@"+to, Parent+"/"+to))
	d, err := e.ZFS().Get(e.T.Context(), Parent+"/"+from)
	Must(e.T, err)
	for _, name := range d.OwnPropertyNames("tarn:") {
		value, _ := d.Own(name)
		Must(e.T, e.Pool.Put(Parent+"/"+to, name, value))
	}
	Must(e.T, e.Pool.Receive(Parent+"/"+to))
}

// WantEmpty checks that only the driver's container datasets remain.
func (e *Env) WantEmpty() {
	e.T.Helper()
	for _, name := range e.Datasets() {
		if name != ".incoming" {
			e.T.Errorf("%s is left", name)
		}
	}
	e.WantOpened()
	e.WantSnapshots()
}

// OwnProperties returns those of the named properties that are set on the volume's dataset.
func (e *Env) OwnProperties(component string, names ...string) map[string]string {
	e.T.Helper()
	d, err := e.Pool.Get(e.T.Context(), Parent+"/"+component)
	Must(e.T, err)
	found := map[string]string{}
	for _, name := range names {
		if v, ok := d.Own(name); ok {
			found[name] = v
		}
	}
	return found
}

// Fill creates a volume with the given amount of data.
func (e *Env) Fill(r provision.CreateRequest, bytes int64) volume.Volume {
	e.T.Helper()
	v := e.MustCreate(r)
	Must(e.T, e.Pool.Write(Parent+"/"+r.Name, bytes))
	return v
}

// DeleteAll deletes the named volumes of the pool "tank".
func (e *Env) DeleteAll(names ...string) {
	e.T.Helper()
	for _, name := range names {
		Must(e.T, e.Delete(e.T.Context(), "tank/"+name))
	}
}
