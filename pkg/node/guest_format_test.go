//go:build guest

package node

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// interruptedMkfs leaves a filesystem without its superblock, which mke2fs writes last.
type interruptedMkfs struct{ Filesystems }

func (f interruptedMkfs) Format(ctx context.Context, device, fsType string, probed mount.Content, again bool) error {
	return errors.Join(f.Filesystems.Format(ctx, device, fsType, probed, again),
		realhost.Run("dd", "if=/dev/zero", "of="+device, "bs=4K", "count=1", "conv=fsync"), fakenode.ErrInjected)
}

// The node keeps no record of the failure, so this is also what any other node finds.
func TestGuestAnInterruptedMkfsIsResumed(t *testing.T) {
	for _, capability := range []volume.Capability{ext4(), xfs()} {
		g := newGuest(t)
		v := g.disk(capability, "")
		g.s.filesystems = interruptedMkfs{g.s.filesystems}
		wantKind(t, v.stage(), fakenode.ErrInjected)
		v.wantGone()
		g.start(run.New(quiet.Logger()))
		v.context.Format = volume.FormatNever
		must(t, v.stage())
		must(t, v.use(v.staging, "hello"))
		must(t, v.unstage())
		v.wantGone()
	}
}
