//go:build guest

package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func sysfsText(t *testing.T, names ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(names...))
	step(t, err)
	return strings.TrimSpace(string(text))
}

// scsiDisk returns the sysfs directory of a raw block volume's disk, below any multipath map.
func (v *vol) scsiDisk() string {
	dir := "/sys/dev/block/" + strings.TrimSpace(realhost.Sh(v.t, "stat", "--format=%Hr:%Lr", v.target()))
	paths, err := filepath.Glob(dir + "/slaves/*")
	if step(v.t, err); len(paths) > 0 {
		return paths[0]
	}
	return dir
}

// writesOfOneMiB writes to a raw block volume, and returns the block range of each SCSI command without its retries.
// The disk's file stat is unsuitable: it also counts each attempt of a multipath map that finds the path busy
// (blk_insert_cloned_request in block/blk-mq.c).
func (v *vol) writesOfOneMiB() (ranges []string) {
	device, err := filepath.EvalSymlinks(v.scsiDisk() + "/device")
	step(v.t, err)
	address, tracing := strings.Split(filepath.Base(device), ":"), v.t.TempDir() // H:C:T:L
	step(v.t, unix.Mount("tracefs", tracing, "tracefs", 0, ""))
	defer func() { step(v.t, unix.Unmount(tracing, unix.MNT_DETACH)) }()
	set := func(file, text string) { step(v.t, os.WriteFile(filepath.Join(tracing, file), []byte(text), 0)) }
	set("trace", "")
	set("set_event", "scsi:scsi_dispatch_cmd_start")
	defer set("set_event", "")
	realhost.Sh(v.t, "dd", "if=/dev/zero", "of="+v.target(), "bs=1M", "count=1", "oflag=direct", "conv=notrunc")
	writes := regexp.MustCompile(`host_no=` + address[0] + ` .* lun=` + address[3] + ` .*\(WRITE_\d+ (lba=\d+ txlen=\d+)`)
	for _, m := range writes.FindAllStringSubmatch(sysfsText(v.t, tracing, "trace"), -1) {
		if !slices.Contains(ranges, m[1]) {
			ranges = append(ranges, m[1])
		}
	}
	return ranges
}

// wantOneCommand checks the limits that Tarn sets, and their effect: an untuned disk needs 64 commands.
func (v *vol) wantOneCommand(when string) {
	v.t.Helper()
	disk := v.scsiDisk()
	top, _, _ := strings.Cut(disk, "/slaves/")
	for _, dir := range []string{top, disk} {
		if kib, err := strconv.Atoi(sysfsText(v.t, dir, "queue/max_sectors_kb")); err != nil || kib < 1024 {
			v.t.Errorf("%s: %s limits requests to %d KiB: %v", when, dir, kib, err)
		}
	}
	if writes := v.writesOfOneMiB(); len(writes) != 1 {
		v.t.Errorf("%s: a write of 1 MiB took the commands %q", when, writes)
	}
}

func (v *vol) expandEverywhere(d *realdaemon.Daemon, bytes int64) {
	api, size := inV1(daemonConn{d}), &csi.CapacityRange{RequiredBytes: bytes}
	_, err := api.ControllerExpandVolume(soon(v.t), &csi.ControllerExpandVolumeRequest{VolumeId: v.id, CapacityRange: size})
	step(v.t, err)
	_, err = api.NodeExpandVolume(soon(v.t), &csi.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: v.target(), CapacityRange: size})
	step(v.t, err)
}

func (v *vol) readaheadFile() string {
	m := mounts(v.t, v.staging())[0]
	return fmt.Sprintf("/sys/class/bdi/%d:%d/read_ahead_kb", m.Major, m.Minor)
}

func TestVolumesAreTunedAfterAnUpgradeAndAtTheirStage(t *testing.T) {
	d := ownDaemon(t, "tune", "--tune-volumes=false")
	api := inV1(daemonConn{d})
	disk, share, own := newBlock(t, api, "disk"), newNFS(t, api, "share"), newNFS(t, api, "own")
	for _, v := range []*vol{disk, own, share} {
		v.up()
	}
	step(t, os.WriteFile(own.readaheadFile(), []byte("256"), 0))
	readahead := share.readaheadFile()
	isRaised := func() bool { return sysfsText(t, readahead) == "512" }
	if isRaised() {
		t.Error("the readahead was raised although tuning is off")
	}
	t.Logf("without tuning, a write of 1 MiB takes %d commands", len(disk.writesOfOneMiB()))

	d.Args = append(d.Args, "--tune-volumes=true")
	killAndRestart(t, d)
	poll.Until(t, "the staged volumes are tuned", func() bool { return isRaised() && len(disk.writesOfOneMiB()) == 1 })

	disk.expandEverywhere(d, 128*mib)
	disk.wantOneCommand("after an expansion")
	realhost.Sh(t, "ss", "--kill", "dport", "=", ":3260")
	disk.wantOneCommand("after a reconnect")
	scsi, err := filepath.EvalSymlinks(disk.scsiDisk() + "/device") // .../sessionN/targetH:C:T/H:C:T:L
	step(t, err)
	session, err := filepath.Glob(filepath.Join(scsi, "../../iscsi_session/session*"))
	if err != nil || len(session) != 1 {
		t.Fatalf("found the sessions %q: %v", session, err)
	}
	if first, most := sysfsText(t, session[0], "first_burst_len"), sysfsText(t, session[0], "max_burst_len"); first != "262144" || most != "1048576" {
		t.Errorf("the session has bursts of %s and %s bytes", first, most)
	}

	share.nodeUnpublish()
	share.unstage()
	share.stage()
	if readahead = share.readaheadFile(); !isRaised() {
		t.Error("the stage did not raise the readahead")
	}
	step(t, os.WriteFile(readahead, []byte("128"), 0)) // as nfsrahead does
	poll.Until(t, "the reset is repaired", isRaised)
	if got := sysfsText(t, own.readaheadFile()); got != "256" {
		t.Errorf("the user's readahead became %s", got)
	}
	for _, v := range []*vol{disk, own, share} {
		v.down()
	}
}

func TestMultipathMapKeepsItsRequestSize(t *testing.T) {
	claimAllDisks(t)
	v := newBlock(t, newAPI(), "tuned-map")
	v.up()
	if !strings.Contains(v.scsiDisk(), "/slaves/") {
		t.Fatal("multipathd did not claim the disk")
	}
	v.wantOneCommand("after the stage")
	v.expandEverywhere(host.Daemon, 128*mib) // multipathd reloads the map
	v.wantOneCommand("after an expansion")
	v.down()
}
