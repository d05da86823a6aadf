//go:build guest && long

package mount

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// A node without mount(8) gets the same mounts as a node with it.
func TestGuestMountsMatchThoseOfTheHostsProgram(t *testing.T) {
	m, _ := guestTools(t)
	_, device := zvol(t, 32<<20)
	realhost.Sh(t, "mkfs.ext4", "-q", device)
	describe := func(options string) string {
		ctx, dir := guestContext(t), mountpoint(t, m)
		i, err := m.Mount(ctx, device, dir, "ext4", nil, strings.Fields(options))
		if err := errors.Join(err, m.Unmount(ctx, dir)); err != nil {
			t.Fatalf("%s: %v", options, err)
		}
		return fmt.Sprint(i.Options, i.SuperOptions)
	}
	want := map[string]string{}
	for _, options := range []string{
		"", "ro defaults nofail _netdev x-a=b comment=c", "noatime nodiratime discard commit=7 errors=remount-ro",
		"strictatime lazytime sync dirsync nosymfollow", "users exec", "owner noatime atime rshared", `context="a:b:c:s0:c1,c2" nodev`,
	} {
		want[options] = describe(options)
	}
	realhost.HideShellTools(t)
	for options := range want {
		if got := describe(options); got != want[options] {
			t.Errorf("%s: got %s, want %s", options, got, want[options])
		}
	}
}

func TestGuestWithoutShellTools(t *testing.T) {
	realhost.HideShellTools(t)
	t.Run("Bind", TestGuestBind)
	t.Run("DeviceNode", TestGuestC01DeviceNodeIsBoundOnAFile)
	t.Run("FailedBind", TestGuestFailedBindLeavesNothing)
	t.Run("Busy", TestGuestUnmountOfABusyMount)
	t.Run("Stacked", TestGuestUnmountRemovesStackedMounts)
	t.Run("Links", TestGuestMountFollowsLinksAboveTheTarget)
	t.Run("RejectedOption", TestGuestRejectedOptionIsNamed)
}
