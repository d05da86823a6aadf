//go:build guest

package cases

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// poolWrites returns the bytes that the pool has written to its disks, including the intent log.
func poolWrites(t *testing.T) int64 {
	t.Helper()
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	// The rates of `zpool iostat` are rounded, but zpool_influxdb prints the counter.
	out := realhost.Sh(t, "/usr/lib/zfs-linux/zpool_influxdb", "--no-histograms", host.Pool.Name)
	_, rest, _ := strings.Cut(out, "write_bytes=")
	digits, _, _ := strings.Cut(rest, "u")
	return must[int64](t, "the counter of written bytes")(strconv.ParseInt(digits, 10, 64))
}

// stageEmpty stages a new volume of 256 GiB, and checks how much the pool writes.
func stageEmpty(t *testing.T, p plugin, protocol, fsType, compression string, mostBytes int64) *vol {
	t.Helper()
	r := creation("empty-"+protocol+"-"+fsType, protocol, 256<<30, asFilesystem(fsType))
	r.Parameters["zfs.compression"] = compression
	v := newVol(t, p, r)
	v.publish()
	before := poolWrites(t)
	v.stage()
	realhost.Sh(t, "sync", "--file-system", v.staging())
	written := poolWrites(t) - before
	if t.Logf("%s over %s: the pool has written %d KiB", fsType, protocol, written>>10); written > mostBytes {
		t.Errorf("that is more than %d KiB", mostBytes>>10)
	}
	v.nodePublish()
	return v
}

// wantZeroedInodeTables checks that the kernel has nothing left to write while the volume idles.
func (v *vol) wantZeroedInodeTables() {
	v.t.Helper()
	// dumpe2fs is too slow. These values are from struct ext4_group_desc in fs/ext4/ext4.h.
	const groups, descriptorBytes, tableAt, flagsAt, inodeZeroed = 2048, 64, 4096, 0x12, 4
	disk := must[*os.File](v.t, "the disk")(os.Open(mounts(v.t, v.staging())[0].Source))
	defer disk.Close()
	table := make([]byte, groups*descriptorBytes)
	must[int](v.t, "the group descriptors")(disk.ReadAt(table, tableAt))
	for group := range groups {
		if table[group*descriptorBytes+flagsAt]&inodeZeroed == 0 {
			v.t.Errorf("the inode table of group %d is not marked as zeroed", group)
			return
		}
	}
}

func TestAnEmptyExt4VolumeCostsAlmostNothing(t *testing.T) {
	v := stageEmpty(t, newAPI(), realdaemon.DiskProtocol(), "ext4", "off", 16*mib)
	v.wantZeroedInodeTables()
	v.down()
}
