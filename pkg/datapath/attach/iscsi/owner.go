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
	found, ok := a.target(filepath.Join(a.sys, "dev/block", fmt.Sprintf("%d:%d", major, minor)), maxStackDepth)
	if !ok {
		return attach.Target{}, false
	}
	return a.cfg.Names.withInitiator(a.cfg.Names.Target(found.iqn, found.lun), found.initiator), true
}

// origin identifies the LUN behind a disk, and the initiator that is logged in to it.
type origin struct {
	iqn, initiator string
	lun            int
}

func (a *Attacher) target(dir string, depth int) (o origin, ok bool) {
	real, err := filepath.EvalSymlinks(dir)
	if err != nil || depth == 0 {
		return origin{}, false
	}
	if o, ok := a.targetOfPath(real); ok {
		return o, true
	}
	slaves, err := a.listDir(filepath.Join(real, "slaves"))
	if err != nil {
		return origin{}, false
	}
	for _, s := range slaves {
		below, found := a.target(filepath.Join(real, "slaves", s), depth-1)
		if !found || (ok && (below.iqn != o.iqn || below.lun != o.lun)) {
			return origin{}, false
		}
		o, ok = below, true
	}
	return o, ok
}

// targetOfPath finds the target and LUN from a disk's sysfs path, which has the form
// .../hostN/sessionN/targetH:C:T/H:C:T:L/block/sdX[/sdXN].
func (a *Attacher) targetOfPath(path string) (o origin, ok bool) {
	parts := strings.Split(path, "/")
	for i, p := range parts {
		if !strings.HasPrefix(p, "session") || i+2 >= len(parts) || !strings.HasPrefix(parts[i+1], "target") {
			continue
		}
		lun, err := lunOf(parts[i+2])
		if err != nil {
			return origin{}, false
		}
		s, ok := a.readSession(p, func(target string) bool { return target != "" })
		return origin{iqn: s.target, initiator: s.initiator, lun: lun}, ok
	}
	return origin{}, false
}
