//go:build guest

package replica_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// realPool stores the data of a volume with its length, in a file or at the start of the disk.
type realPool struct {
	*zfs.Client
	t    *testing.T
	pool *realhost.Pool
}

// open unlocks and mounts a dataset while fn runs.
func (p realPool) open(dataset string, mountFlags uintptr, fn func(path string)) {
	d, err := p.Lookup(p.t.Context(), dataset)
	if rig.Must(p.t, err); d.KeyMissing() {
		key, err := record.ReadKey(d)
		rig.Must(p.t, errors.Join(err, new(host).TryKeys(p.t.Context(), d.EncryptionRoot(), key, p.LoadKey)))
	}
	if d.Type() == zfs.Volume {
		fn(realhost.Device(p.t, strings.ReplaceAll(dataset, " ", "+")))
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
	out := realhost.Sh(p.t, "zfs", "list", "-Hp", "-t", "all", "-d", "1", "-o", "written,name", dataset)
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

func (p realPool) Hold(snapshot string) { realhost.Sh(p.t, "zfs", "hold", "tool", snapshot) }

func (p realPool) Bookmark(snapshot, name string) {
	dataset, _, _ := zfs.CutSnapshot(snapshot)
	realhost.Sh(p.t, "zfs", "bookmark", snapshot, dataset+"#"+name)
}

func (p realPool) Checkpoint() (rewind func()) {
	realhost.Sh(p.t, "zpool", "checkpoint", p.pool.Name)
	return func() { p.reimport(func() {}, "--rewind-to-checkpoint") }
}

// reimport calls fn while the pool is exported.
func (p realPool) reimport(fn func(), options ...string) {
	poll.Retry(p.t, "the export", func() error { return realhost.Run("zpool", "export", p.pool.Name) })
	fn()
	realhost.Sh(p.t, "zpool", slices.Concat([]string{"import", "-N", "-d", p.pool.Dir()}, options, []string{p.pool.Name})...)
}

// newRealHosts passes the options to `zpool create` for the receiver.
func newRealHosts(t *testing.T, options ...string) (a, b *host) {
	client, err := zfs.New(run.New(quiet.Logger()), time.Minute)
	rig.Must(t, err)
	client.UseModule()
	sender := &realhost.Pool{Name: "sender", Bytes: 512 << 20, Options: []string{"-o", "ashift=9"}}
	receiver := &realhost.Pool{Name: "receiver", Bytes: 512 << 20, Options: options}
	for _, p := range []*realhost.Pool{sender, receiver} {
		rig.Must(t, p.Up())
		t.Cleanup(func() { poll.Retry(t, "the end of pool "+p.Name, p.Down) })
	}
	return newHosts(t, realPool{client, t, sender}, realPool{client, t, receiver}, "sender/csi", "receiver/the copy")
}

func TestChangesOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	followsChanges(t, a, b)
}

// fillPool reserves the free space of a ZFS pool.
func fillPool(h *host) (undo func()) {
	pool := zfs.PoolOf(h.parent)
	poll.Until(h.t, "a full pool", func() bool {
		root, err := h.Get(h.t.Context(), pool)
		h.must(err)
		return realhost.Run("zfs", "set", fmt.Sprint("refreservation=", root.Bytes("available")), pool) == nil
	})
	return func() { realhost.Sh(h.t, "zfs", "set", "refreservation=none", pool) }
}

// TestHistoriesOnZFS plays one history, or 50 in the long form. TARN_SEED is the first one.
func TestHistoriesOnZFS(t *testing.T) {
	first, err := strconv.ParseUint(cmp.Or(os.Getenv("TARN_SEED"), "1"), 10, 64)
	rig.Must(t, err)
	for seed := first; seed == first || seed < first+50 && !testing.Short(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			a, b := newRealHosts(t)
			playHistory(a, b, seed, 3, fillPool)
		})
	}
}
