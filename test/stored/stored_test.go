// Package stored tests this version on the data that each earlier version has written. See testdata/README.md.
package stored

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

var versions = []string{"0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"}

// These values are those of testdata/record.
const (
	driver    = "io.github.tarn-csi"
	names     = "iqn.2026-01." + driver + ":tarn:"
	nodeID    = "worker-1@192.0.2.10"
	sizeBytes = 16 << 20
	password  = "dummy-password"
	files     = "tank/pvc-files"
	disk      = "tank/pvc-disk"
	block     = "vault/pvc-block"
)

// fixture is a copy of one version's folder, which a test may change.
type fixture struct {
	*testing.T
	version, dir string
}

// since runs a test for a version and all later ones.
func since(t *testing.T, first string, test func(fixture)) {
	for _, version := range versions[slices.Index(versions, first):] {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			f := fixture{t, version, t.TempDir()}
			rig.Must(t, os.CopyFS(f.dir, os.DirFS("testdata/"+version)))
			test(f)
		})
	}
}

func (f fixture) isSince(first string) bool {
	return slices.Index(versions, f.version) >= slices.Index(versions, first)
}

func (f fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f fixture) read(name string) string { return string(must(os.ReadFile(f.path(name)))) }

// private gives a key the mode that git does not store.
func (f fixture) private(name string) string {
	rig.Must(f, os.Chmod(f.path(name), 0o600))
	return f.path(name)
}

// datasets returns the local properties of each dataset and snapshot.
func (f fixture) datasets() map[string]map[string]zfs.Property {
	all := map[string]map[string]zfs.Property{}
	for line := range strings.Lines(f.read("properties.tsv")) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if all[fields[0]] == nil {
			all[fields[0]] = map[string]zfs.Property{}
		}
		all[fields[0]][fields[1]] = zfs.Property{Value: fields[2], Source: "local"}
	}
	return all
}

// uuid returns the stored UUID of a volume.
func (f fixture) uuid(id string) string {
	name := strings.NewReplacer("tank/", "tank/csi/", "vault/", "tank/vault/").Replace(id)
	return f.datasets()[name]["tarn:uuid"].Value
}

func (f fixture) same(what string, got, want any) {
	f.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		f.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// must panics on an error, so that it can wrap a call with two results.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
