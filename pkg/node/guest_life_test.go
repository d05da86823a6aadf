//go:build guest

package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestLifecycle(t *testing.T) {
	g := newGuest(t)
	rounds := []bool{false, true} // whether the records are lost before teardown
	if testing.Short() {
		rounds = rounds[1:] // other tests cover teardown with records
	}
	g.each(func(v *guestVolume) {
		target := v.target("uid1")
		wantKind(t, v.publish(target, false), fault.Precondition) // C49
		must(t, os.MkdirAll(v.staging, 0o755))
		wantKind(t, v.publish(target, false), fault.Precondition)
		for _, lost := range rounds {
			must(t, v.stage())
			must(t, v.stage())
			for range 3 {
				must(t, v.publish(target, false))
			}
			if n := g.lines(target); n != 1 {
				t.Fatalf("C32: %d mount lines", n)
			}
			must(t, v.use(target, "hello"))
			wantKind(t, v.publish(target, true), fault.Exists, "readonly")
			wantKind(t, v.unstage(), fault.Precondition, target)
			if lost { // C25, C34: only the mount table and the kernel identify the volume
				g.loseState()
				must(t, v.publish(target, false))
				g.loseState()
			}
			must(t, v.unpublish(target))
			must(t, v.unpublish(target))
			if _, err := os.Lstat(target); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the target is left: %v", err)
			}
			if lost && v.cap.Type == volume.Block {
				must(t, v.stage()) // a staged block volume has no mount to identify it
			}
			must(t, v.unstage())
			v.wantGone()
		}
	})
}

// Mounts below the kubelet's directory appear twice if that directory is bind-mounted from
// another disk or onto itself.
func TestGuestKubeletDirectoryIsBound(t *testing.T) {
	for name, from := range map[string]string{"from elsewhere": "data", "onto itself": "kubelet"} {
		t.Run(name, func(t *testing.T) {
			g := newGuest(t)
			source, kubelet := filepath.Join(g.dir, from), filepath.Join(g.dir, "kubelet")
			must(t, os.MkdirAll(source, 0o755))
			must(t, os.MkdirAll(kubelet, 0o755))
			realhost.Sh(t, "/bin/mount", "--make-rshared", "/")
			realhost.Sh(t, "/bin/mount", "--bind", source, kubelet)
			t.Cleanup(func() { realhost.Sh(t, "/bin/umount", kubelet) })
			v := g.disk(ext4(), "")
			v.staging = filepath.Join(kubelet, "staging")
			target := filepath.Join(kubelet, "pod")
			for range 2 {
				must(t, v.stage())
			}
			if n := strings.Count(realhost.Sh(t, "cat", "/proc/self/mountinfo"), "/staging "); n != 2 {
				t.Errorf("the mount shows %d times", n)
			}
			for _, readOnly := range []bool{true, false} {
				for range 2 {
					must(t, v.publish(target, readOnly))
				}
				wantKind(t, v.unstage(), fault.Precondition, "pod")
				must(t, v.unpublish(target))
			}
			must(t, v.unstage())
			v.wantGone()
		})
	}
}

func TestGuestReadOnly(t *testing.T) {
	g := newGuest(t)
	g.each(func(v *guestVolume) {
		target := v.target("uid1")
		must(t, v.stage())
		must(t, v.publish(target, true))
		err := v.use(target, "hello")
		if !errors.Is(err, syscall.EROFS) && !errors.Is(err, syscall.EPERM) && !errors.Is(err, syscall.EACCES) {
			t.Errorf("writing through a read-only publication: %v", err)
		}
		must(t, v.unpublish(target))
		must(t, v.publish(target, false))
		must(t, v.use(target, "hello"))
		must(t, v.unpublish(target))
		must(t, v.unstage())
		v.wantGone()
	})
}
