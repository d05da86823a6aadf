package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

func tools() *Tools {
	log := quiet.Logger()
	return NewTools(run.New(log))
}

func TestAlive(t *testing.T) {
	t.Setenv("PATH", "")
	h, dir := tools(), t.TempDir()
	must(t, h.Alive(t.Context(), dir))
	if err := h.Alive(t.Context(), filepath.Join(dir, "gone")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a path that does not exist: %v", err)
	}
}

func TestSetReadOnlyFailures(t *testing.T) {
	h := tools()
	wantKind(t, h.SetReadOnly(t.Context(), "/dev/null", true), fault.Unavailable, "/dev/null", "inappropriate ioctl")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := h.SetReadOnly(ctx, "/dev/sdx", true); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestDeviceNumberIsOfBlockDevicesOnly(t *testing.T) {
	h := tools()
	for _, path := range []string{"/dev/null", t.TempDir(), "/no/such/path"} {
		if _, _, err := h.DeviceNumber(path); err == nil {
			t.Errorf("%s was taken for a block device", path)
		}
	}
}

func TestBootIDIsTheKernels(t *testing.T) {
	id, err := tools().BootID()
	if err != nil || len(id) != 36 {
		t.Errorf("got %q, %v", id, err)
	}
}
