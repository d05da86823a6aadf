package blockdev

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

var zd0 = unix.Mkdev(230, 0)

// withProcess returns a host with process 77. Its links lead to the given paths, of which /hung does not respond.
func withProcess(t *testing.T, command string, links map[string]string) (h host, device string) {
	h, device = newHost(t), filepath.Join(t.TempDir(), "zd0")
	dir := filepath.Join(h.Proc, "77")
	for _, file := range []string{device, h.Proc + "/self/mountinfo", dir + "/mountinfo", dir + "/fd/0", dir + "/ns/net", dir + "/map_files/0-1"} {
		h.write(file, "")
	}
	h.write(dir+"/comm", command+"\n")
	h.write(dir+"/maps", "1-2 rw-s 0 00:05 9 /dev/zd0\n")
	all := map[string]string{"exe": "/program", "ns/mnt": "mnt:[1]"}
	maps.Copy(all, links)
	for name, target := range all {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	h.Number = func(string) (major, minor uint32, ok bool) { return 230, 0, true }
	h.Processes.Stat = func(link string) (procs.File, bool) {
		target, _ := os.Readlink(link)
		if target == "/hung" {
			<-t.Context().Done()
		}
		return procs.File{BlockDevice: zd0}, target == "/dev/zd0"
	}
	return h, device
}

func TestProcessesThatUseADevice(t *testing.T) {
	for name, c := range map[string]struct {
		command string
		links   map[string]string
		// users is the result for a zvol, and user that of ProcessUser.
		users, user string
		err         error
	}{
		"virtual machine": {"qemu", map[string]string{"fd/3": "/dev/zd0"}, "qemu (process 77)", "open in process 77", nil},
		"mapping":         {"qemu", map[string]string{"map_files/1-2": "/dev/zd0"}, "qemu (process 77)", "open in process 77", nil},
		"udev":            {"(udev-worker)", map[string]string{"fd/3": "/dev/zd0"}, "", "open in process 77", nil},
		"multipathd":      {"multipathd", map[string]string{"fd/3": "/dev/zd0"}, "multipathd (process 77)", "", nil},
		"bystander":       {"bash", nil, "", "", nil},
		"hung bystander":  {"bash", map[string]string{"cwd": "/hung"}, "", "", procs.ErrTimeout},
		"hung user":       {"qemu", map[string]string{"cwd": "/hung", "fd/3": "/dev/zd0"}, "qemu (process 77)", "open in process 77", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, device := withProcess(t, c.command, c.links)
			if users, err := h.users(t.Context(), device, "tank/v"); err != nil || strings.Join(users, "") != c.users {
				t.Errorf("%s: the zvol has %q: %v", name, users, err)
			}
			devices := procs.Devices{zd0: "zd0"}
			if _, user, err := h.ProcessUser(t.Context(), devices); !errors.Is(err, c.err) || user != c.user {
				t.Errorf("%s: ProcessUser returns %q: %v", name, user, err)
			}
			if _, user, err := h.MountUser(t.Context(), devices); err != nil || user != "" {
				t.Errorf("%s: MountUser returns %q: %v", name, user, err)
			}
		})
	}
}
