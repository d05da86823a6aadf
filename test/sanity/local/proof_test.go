//go:build guest && long

package local

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// These are ZFS_SUPER_MAGIC and ZVOL_MAJOR of OpenZFS.
const (
	zfsMagic  = 0x2fc12fc1
	zvolMajor = 230
)

// wantLocal returns an observer of successful requests, because the suites would also pass over the network.
// Each volume for a single node must have a local publish context. The kernel must confirm at least one
// target, but not each, because a concurrent check may have unpublished it already.
func wantLocal(t *testing.T, k kind) func(request any) {
	var targets, confirmed atomic.Int64
	t.Cleanup(func() {
		t.Logf("%s: the kernel showed %d of %d targets as local", k.name, confirmed.Load(), targets.Load())
		if confirmed.Load() == 0 {
			t.Errorf("%s: no volume was local", k.name)
		}
	})
	observe := func(mode, target string, published map[string]string) {
		if strings.HasPrefix(mode, "MULTI_NODE") {
			return
		}
		targets.Add(1)
		if published[volume.KeyDataset] == "" {
			t.Errorf("%s: %s uses the network: %v", k.name, target, published)
		} else if k.isLocal(target) {
			confirmed.Add(1)
		}
	}
	return func(request any) {
		switch r := request.(type) {
		case *csiv0.NodePublishVolumeRequest:
			observe(r.GetVolumeCapability().GetAccessMode().GetMode().String(), r.GetTargetPath(), r.GetPublishInfo())
		case *csi.NodePublishVolumeRequest:
			observe(r.GetVolumeCapability().GetAccessMode().GetMode().String(), r.GetTargetPath(), r.GetPublishContext())
		}
	}
}

func (k kind) isLocal(target string) bool {
	var filesystem unix.Statfs_t
	var file unix.Stat_t
	switch {
	case k.protocol == volume.NFS:
		return unix.Statfs(target, &filesystem) == nil && filesystem.Type == zfsMagic
	case k.block:
		return unix.Stat(target, &file) == nil && unix.Major(file.Rdev) == zvolMajor
	}
	return unix.Stat(target, &file) == nil && unix.Major(file.Dev) == zvolMajor
}
