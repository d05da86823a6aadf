package nvmet

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
)

// modules omits those that the kernel loads on demand.
var modules = []string{"nvmet", "nvmet_tcp", "dm_mod"}

// Ready implements export.Exporter. It runs modprobe if the modules are not yet loaded.
func (e *Exporter) Ready(ctx context.Context) error {
	err := e.checkLoaded()
	if errors.Is(err, fs.ErrNotExist) && !e.cfg.Passive {
		if _, err := e.cfg.Runner.Run(ctx, run.Cmd{Tool: "modprobe", Args: append([]string{"-a"}, modules...)}); err != nil {
			return fault.New(fault.Unavailable, "cannot load the kernel's NVMe target (%w): %s", err, distro.OfHost().Module("nvmet_tcp"))
		}
		err = e.checkLoaded()
	}
	if err != nil {
		return fault.New(fault.Unavailable, "the kernel's NVMe target is unavailable: %w: run as root, mount configfs, and load the modules %s", err, strings.Join(modules, ", "))
	}
	return nil
}

func (e *Exporter) checkLoaded() error {
	if _, err := e.cfg.FS.List(rootDir); err != nil {
		return err
	}
	if _, err := e.cfg.Mapper.Get(e.tag); !errors.Is(err, mapper.ErrNotFound) {
		return err
	}
	return nil
}
