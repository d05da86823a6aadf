//go:build guest

package mount

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestRejectedOptionIsNamed(t *testing.T) {
	m, _ := guestTools(t)
	_, device := zvol(t, 32<<20)
	realhost.Sh(t, "mkfs.ext4", "-q", device)
	for _, c := range []struct{ source, fsType, options, want string }{
		{"127.0.0.1:/v", "nfs", "hard vers=4.2 noatime nofail retry=0 nfsver=4.1", `nfs has no mount option "nfsver": correct`},
		{"127.0.0.1:/v", "nfs", "hard vers=4.2 lookupcache=sentinel", `the mount option "lookupcache" has an invalid value: correct`},
		{device, "ext4", "nodev sync x-a=b discard dicsard errors=sentinel", `ext4 has no mount option "dicsard", and the mount option "errors" has an invalid value: correct`},
	} {
		_, err := m.Mount(guestContext(t), c.source, mountpoint(t, m), c.fsType, nil, strings.Fields(c.options))
		if !errors.Is(err, fault.Precondition) || !strings.HasPrefix(err.Error(), c.want) || strings.Contains(err.Error(), "sentinel") {
			t.Errorf("%s: got %v, want %s", c.options, err, c.want)
		}
		t.Log(err)
	}
}
