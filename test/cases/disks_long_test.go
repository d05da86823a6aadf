//go:build guest && long

package cases

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func nvmeAPI(t *testing.T, name string) plugin {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	step(t, os.WriteFile(file, []byte(realdaemon.SettingsFor("nvme")), 0o600))
	return inV1(daemonConn{ownDaemon(t, name, "--config", file)})
}

func TestEmptyNVMeVolumesAreCheapAndHaveNoStripes(t *testing.T) {
	api := nvmeAPI(t, "stripes")
	// mkfs.xfs zeroes a log of 64 MiB.
	for fsType, mostBytes := range map[string]int64{"ext4": 16 * mib, "xfs": 80 * mib} {
		v := stageEmpty(t, api, "nvme", fsType, "lz4", mostBytes)
		m := mounts(t, v.staging())[0]
		if options := strings.Join(m.SuperOptions, ","); strings.Contains(options, "stripe=") || strings.Contains(options, "sunit=") {
			t.Errorf("%s has the options %s", fsType, options)
		}
		write(t, v.data(), "kept")
		v.nodeUnpublish()
		if fsType == "ext4" {
			v.wantZeroedInodeTables()
			realhost.Sh(t, "umount", v.staging())
			realhost.Sh(t, "e2fsck", "-fn", m.Source)
		}
		v.down()
	}
}

func TestTheManualsFilterLetsLVMUseARawNVMeVolume(t *testing.T) {
	page := must[[]byte](t, "the manual")(os.ReadFile("../../docs/nvme.md"))
	filter := "devices { " + string(regexp.MustCompile(`global_filter = \[.*\]`).Find(page)) + " }"
	// LVM on this machine must not find the volume a third time, as a zvol.
	const zvols = `"r|^/dev/zd|", "r|^/dev/zvol/|"`
	with, without := strings.Replace(filter, "[", "[ "+zvols+",", 1), "devices { global_filter = [ "+zvols+" ] }"

	v := newVol(t, nvmeAPI(t, "lvm"), creation("lvm", "nvme", 64*mib, asBlock()))
	v.up()
	guard := globOne(t, "/sys/block/nvme*/holders/dm-*")
	realhost.Sh(t, "udevadm", "settle")
	realhost.Sh(t, "vgcreate", "--config", with, "--setautoactivation", "n", "tenant", "/dev/"+filepath.Base(guard))
	realhost.Sh(t, "lvcreate", "--config", with, "--activate", "n", "--zero", "n", "--size", "8m", "--name", "data", "tenant")
	if err := realhost.Run("vgchange", "--config", without, "--nohints", "--activate", "y", "tenant"); err == nil || !strings.Contains(err.Error(), "duplicate") {
		t.Errorf("without the filter, the activation returns %v", err)
	}
	realhost.Sh(t, "vgchange", "--config", with, "--activate", "y", "tenant")
	globOne(t, guard+"/holders/dm-*")
	v.down()
}

// A container runtime maps the IDs of each volume of a pod with hostUsers: false.
func TestOnlyDisksCanMapUserIDs(t *testing.T) {
	pod := exec.CommandContext(t.Context(), "sleep", "infinity")
	ids := []syscall.SysProcIDMap{{HostID: 100_000, Size: 65536}}
	pod.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids}
	step(t, pod.Start())
	t.Cleanup(func() { t.Log("the pod has ended:", pod.Wait()) })
	users := must[*os.File](t, "the user namespace")(os.Open(fmt.Sprintf("/proc/%d/ns/user", pod.Process.Pid)))
	defer users.Close()

	for v, want := range map[*vol]error{newNFS(t, newAPI(), "users-nfs"): unix.EINVAL, newExt4(t, newAPI(), "users-ext4"): nil} {
		v.up()
		tree := must[int](t, "open_tree")(unix.OpenTree(unix.AT_FDCWD, v.target(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC))
		err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())})
		if step(t, unix.Close(tree)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", v.word, err, want)
		}
		v.down()
	}
}
