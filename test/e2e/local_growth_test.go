//go:build guest

package e2e

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// A privileged pod has mounted its raw disk, or an administrator has mounted a detached one. No mount table of the
// controller shows that.
func TestLocalGrowthHarmsNoFilesystemOfAnotherNamespace(t *testing.T) {
	isOldKernel := strings.HasPrefix(realhost.Sh(t, "uname", "-r"), "6.1.")
	v := nearby(t, kinds[3])
	v.up()
	device := realhost.Device(t, v.datasetName())
	realhost.Sh(t, "mkfs.ext4", "-q", device)
	size := v.kind.sizeBytes
	for _, then := range []func(){v.stopPod, v.up} {
		size *= 2
		user := startContainer(t, "mount "+device+" /srv && rm -f /srv/file && sync -f /srv && echo unsynced >/srv/file")
		err := v.tryExpand(size)
		realhost.Sh(t, "blockdev", "--getsize64", device) // the kernel acts at the next open
		if !user.succeeds("sync -f /srv && umount /srv && mount " + device + " /srv && grep -q unsynced /srv/file && umount /srv") {
			t.Errorf("the file is lost after an expansion that returned %v", err)
		}
		if isOldKernel {
			wantFailure(t, err, "FailedPrecondition", "a filesystem is mounted")
		} else if err != nil {
			t.Error(err)
		}
		user.stop()

		// A program such as Ceph claims its raw disk without mounting it.
		user = startContainer(t, `exec perl -e 'use Fcntl; sysopen F, shift, O_RDWR | O_EXCL or die; $| = 1; print "0\n"; sleep' `+device)
		v.expandTo(size)
		user.stop()
		then()
	}
}
