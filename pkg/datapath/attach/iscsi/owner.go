package iscsi

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// maxStackDepth limits the recursion through stacked block devices.
const maxStackDepth = 8

// TargetOfDevice returns the target and LUN behind a block device. It follows partitions and
// device-mapper devices down to the disk. It returns false if the device is not backed by
// exactly one iSCSI LUN.
func (a *Attacher) TargetOfDevice(major, minor int) (attach.Target, bool) {
	iqn, lun, ok := a.target(filepath.Join(a.sys, "dev/block", fmt.Sprintf("%d:%d", major, minor)), maxStackDepth)
	if !ok {
		return attach.Target{}, false
	}
	return a.cfg.Names.Target(iqn, lun), true
}

func (a *Attacher) target(dir string, depth int) (iqn string, lun int, ok bool) {
	real, err := filepath.EvalSymlinks(dir)
	if err != nil || depth == 0 {
		return "", 0, false
	}
	if iqn, lun, ok := a.targetOfPath(real); ok {
		return iqn, lun, true
	}
	slaves, err := a.listDir(filepath.Join(real, "slaves"))
	if err != nil {
		return "", 0, false
	}
	for _, s := range slaves {
		i, l, found := a.target(filepath.Join(real, "slaves", s), depth-1)
		if !found || (ok && (i != iqn || l != lun)) {
			return "", 0, false
		}
		iqn, lun, ok = i, l, true
	}
	return iqn, lun, ok
}

// targetOfPath finds the target and LUN from a disk's sysfs path, which has the form
// .../hostN/sessionN/targetH:C:T/H:C:T:L/block/sdX[/sdXN].
func (a *Attacher) targetOfPath(path string) (iqn string, lun int, ok bool) {
	parts := strings.Split(path, "/")
	for i, p := range parts {
		if !strings.HasPrefix(p, "session") || i+2 >= len(parts) || !strings.HasPrefix(parts[i+1], "target") {
			continue
		}
		lun, err := lunOf(parts[i+2])
		if err != nil {
			return "", 0, false
		}
		iqn, err := attribute(filepath.Join(a.sys, "class/iscsi_session", p), "targetname")
		return iqn, lun, err == nil && iqn != ""
	}
	return "", 0, false
}
