package lio

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// maxOpenDevices limits the file descriptors that one call of OpenDevices uses.
const maxOpenDevices = 1024

// OpenDevices opens the zvols whose links are in dir, and returns them by path. The caller must
// close them. ZFS keeps an open zvol in memory, which speeds up reading its properties.
//
// OpenDevices only saves time, so it skips a zvol that it cannot open. If that zvol is
// published, Ensure reports the error.
func (e *Exporter) OpenDevices(ctx context.Context, dir string) map[string]io.Closer {
	links, err := os.ReadDir(dir)
	if err != nil {
		e.log.WithError(err).Debug("cannot list zvols") // dir exists only while it has a zvol
	}
	open := map[string]io.Closer{}
	for _, link := range links {
		if ctx.Err() != nil || len(open) == maxOpenDevices {
			break
		}
		if link.IsDir() || strings.Contains(link.Name(), "@") { // a child filesystem or a snapshot
			continue
		}
		path := filepath.Join(dir, link.Name())
		device, err := e.zvols.OpenSerially(ctx, path, false)
		if err == nil {
			open[path] = device
			continue
		}
		e.log.WithError(err).Debug("cannot open zvol in advance")
		if errors.Is(err, zvoldev.ErrRestartSys) {
			break // ZFS is busy, so each further open could also take a second and fail
		}
	}
	return open
}

// WithoutReadBack returns an exporter whose Ensure does not verify what it has written. The
// caller must later call e.Ensure for the same volume.
func (e *Exporter) WithoutReadBack() export.Exporter {
	writer := *e
	writer.skipReadBack = true
	return &writer
}
