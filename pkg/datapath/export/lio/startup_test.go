package lio

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

// zvolLinks returns a directory with the given files and one subdirectory.
func zvolLinks(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "child"), 0o755))
	for _, name := range names {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	return dir
}

func TestOpenDevices(t *testing.T) {
	dir := zvolLinks(t, "a", "a@snapshot", "b", "c")
	for _, c := range []struct {
		name string
		// errOfB is the result of opening b, and cancelAtB ends the context at that moment.
		errOfB    error
		cancelAtB bool
		want      []string
	}{
		{name: "all zvols", want: []string{"a", "b", "c"}},
		{name: "locked zvol", errOfB: syscall.EACCES, want: []string{"a", "c"}},
		{name: "busy module", errOfB: zvoldev.ErrRestartSys, want: []string{"a"}},
		{name: "canceled", cancelAtB: true, want: []string{"a", "b"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var held openCount
			i := fakeHost(t).instanceWith(t, "a", func(cfg *Config) {
				cfg.Zvols.Open = func(path string) (zvol.Device, error) {
					isB := filepath.Base(path) == "b"
					if isB && c.errOfB != nil {
						return zvol.Device{}, fmt.Errorf("open %s: %w", path, c.errOfB)
					}
					if isB && c.cancelAtB {
						cancel()
					}
					held++
					return zvol.Device{Handle: &held}, nil
				}
			})
			open := i.OpenDevices(ctx, dir)
			if int(held) != len(c.want) {
				t.Errorf("%d devices are open, want %v", held, c.want)
			}
			for _, name := range c.want {
				device, ok := open[filepath.Join(dir, name)]
				if !ok {
					t.Fatalf("%s is missing from %v", name, slices.Collect(maps.Keys(open)))
				}
				must(t, device.Close())
			}
			if held != 0 {
				t.Errorf("%d devices stay open", held)
			}
		})
	}
}

func TestOpenDevicesIsLimited(t *testing.T) {
	names := make([]string, maxOpenDevices+1)
	for n := range names {
		names[n] = fmt.Sprint("v", n)
	}
	i := fakeHost(t).instanceWith(t, "a", func(c *Config) {
		c.Zvols.Open = func(string) (zvol.Device, error) { return zvol.Device{}, nil }
	})
	if n := len(i.OpenDevices(t.Context(), zvolLinks(t, names...))); n != maxOpenDevices {
		t.Errorf("%d devices were opened, want %d", n, maxOpenDevices)
	}
}

func TestWithoutReadBackEndsWithTheLastWrite(t *testing.T) {
	h := fakeHost(t)
	i := h.instance(t, "a")
	var names []string
	i.inject.Observe(func(op fakelio.Op) {
		if !strings.HasSuffix(op.Path, "/info") { // a new backstore's device is always checked
			names = append(names, op.Name)
		}
	})
	readsBack := func() bool { return slices.Contains(names[slices.Index(names, "write"):], "read") }
	v := grants(h.volume(t, 1), chapA)
	must(t, i.WithoutReadBack().Ensure(t.Context(), v))
	if readsBack() {
		t.Errorf("the target was read back: %v", names)
	}
	names = nil
	i.ensure(t, grants(h.volume(t, 2), chapA))
	if !readsBack() {
		t.Errorf("the original exporter no longer reads back: %v", names)
	}
	if changes := i.changes(t, func() { i.ensure(t, v) }); len(changes) > 0 {
		t.Errorf("the target was incomplete: %v", changes)
	}
}
