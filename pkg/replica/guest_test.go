//go:build guest

package replica_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/machine"
)

// realPool stores the data of a volume with its length, in a file or at the start of the disk.
type realPool struct {
	*zfs.Client
	t *testing.T
}

// open unlocks and mounts a dataset while fn runs.
func (p realPool) open(dataset string, mountFlags uintptr, fn func(path string)) {
	d, err := p.Lookup(p.t.Context(), dataset)
	if rig.Must(p.t, err); d.KeyMissing() {
		key, err := record.ReadKey(d)
		rig.Must(p.t, errors.Join(err, p.LoadKey(p.t.Context(), d.EncryptionRoot(), key.Current.Ciphertext)))
	}
	if d.Type() == zfs.Volume {
		fn(machine.Device(p.t, strings.ReplaceAll(dataset, " ", "+")))
		return
	}
	if mountFlags == unix.MS_RDONLY {
		dataset = p.equalSnapshot(dataset)
	}
	dir := p.t.TempDir()
	rig.Must(p.t, unix.Mount(dataset, dir, "zfs", mountFlags, ""))
	defer unix.Unmount(dir, 0)
	fn(filepath.Join(dir, "data"))
}

// equalSnapshot returns the snapshot that a filesystem equals, or else the filesystem. Even a read-only mount of
// a filesystem counts as a change.
func (p realPool) equalSnapshot(dataset string) string {
	out := machine.Sh(p.t, "zfs", "list", "-Hp", "-t", "all", "-d", "1", "-o", "written,name", dataset)
	if !strings.HasPrefix(out, "0\t") {
		return dataset
	}
	return strings.TrimSpace(out[strings.LastIndexByte(out, '\t'):])
}

func (p realPool) Write(dataset, data string) {
	p.open(dataset, 0, func(path string) {
		rig.Must(p.t, os.WriteFile(path, fmt.Appendf(nil, "%d\n%s", len(data), data), 0o600))
	})
}

func (p realPool) Read(dataset string) string {
	var data []byte
	p.open(dataset, unix.MS_RDONLY, func(path string) {
		f, err := os.Open(path)
		rig.Must(p.t, err)
		defer f.Close()
		var length int64
		_, err = fmt.Fscanln(f, &length)
		rig.Must(p.t, err)
		data, err = io.ReadAll(io.LimitReader(f, length))
		rig.Must(p.t, err)
	})
	return string(data)
}

func newRealHosts(t *testing.T) (a, b *host) {
	client, err := zfs.New(run.New(quiet.Logger()), time.Minute)
	rig.Must(t, err)
	client.UseModule()
	for _, name := range []string{"sender", "receiver"} {
		p := &machine.Pool{Name: name, Bytes: 512 << 20}
		rig.Must(t, p.Up())
		t.Cleanup(func() { machine.Eventually(t, "the end of pool "+name, func() bool { return p.Down() == nil }) })
	}
	return newHosts(t, realPool{client, t}, realPool{client, t}, "sender/csi", "receiver/the copy")
}

func TestChangesOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	followsChanges(t, a, b)
}
