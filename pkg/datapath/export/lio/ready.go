package lio

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

var modules = []string{"target_core_mod", "target_core_iblock", "iscsi_target_mod"}

// Ready implements export.Exporter. It runs modprobe if the LIO modules are not yet loaded,
// for example after a reboot.
func (e *Exporter) Ready(ctx context.Context) error {
	exists, err := e.dirExists(fabricDir)
	if exists || err != nil {
		return err
	}
	if e.passive {
		return fault.New(fault.Unavailable, "the kernel's iSCSI target is not loaded: start `tarn serve`, or load the modules %s", strings.Join(modules, ", "))
	}
	if e.runner != nil {
		if _, err := e.runner.Run(ctx, run.Cmd{Tool: "modprobe", Args: append([]string{"-a"}, modules...)}); err != nil {
			return fault.New(fault.Unavailable, "cannot load the kernel's iSCSI target (%w): %s", err, distro.OfHost().Module("iscsi_target_mod"))
		}
	}
	exists, err = e.dirExists("target")
	if err != nil {
		return err
	}
	if !exists {
		return fault.New(fault.Unavailable, "%s/target does not exist: mount configfs (systemctl start sys-kernel-config.mount) and load the modules %s",
			configfs.Root, strings.Join(modules, ", "))
	}
	return e.withLock(ctx, func(t tree) error { return wrapModuleError(t.MkdirShared(fabricDir)) })
}

func (e *Exporter) dirExists(dir string) (bool, error) {
	_, err := e.fs.List(dir)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return err == nil, nil
	}
	return false, fault.New(fault.Unavailable, "cannot read the iSCSI target configuration: %w", err)
}
