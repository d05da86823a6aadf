//go:build guest && long

package setup

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The guest has Debian's nfs.conf. Without the pause, the second write hangs.
func TestGuestMountedClientGetsItsGroupsAfterTheFix(t *testing.T) {
	const services, mounted, exports = "../../../hack/vm/services", "/tmp/groups", "/etc/exports.d/groups.exports"
	dir := filepath.Dir(touch(t, "groups/a"))
	err := errors.Join(os.Chown(dir, 0, 5000), os.Chmod(dir, 0o770), os.Mkdir(mounted, 0o755), os.WriteFile(exports, []byte(dir+" 127.0.0.1(rw,no_root_squash)\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "exportfs", "-r")
	realhost.Sh(t, "mount", "-t", "nfs", "-o", "vers=4.2", "127.0.0.1:"+dir, mounted)
	t.Cleanup(func() {
		err := errors.Join(realhost.Run("umount", mounted), os.Remove(mounted), os.Remove(exports), os.Remove(groupsFile), realhost.Run(services, "restart", "nfs"))
		if err != nil {
			t.Error(err)
		}
		realhost.FlushExports(t)
	})
	write := func(uid uint32) error {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		pod := exec.CommandContext(ctx, "mkdir", mounted+"/new")
		pod.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid, Groups: []uint32{5000}}}
		return pod.Run()
	}
	if write(4000) == nil {
		t.Fatal("the additional group has access before the fix")
	}
	s := &setup{Options: Options{FixGroups: new(true)}, nfs: nfsd.Server(nfsd.HostPaths), execute: func(_ context.Context, c run.Cmd) ([]byte, error) {
		return nil, realhost.Run(services, c.Args[0], "nfs") // the guest has no systemd
	}}
	steps, err := s.nfsServerSteps(t.Context(), config.Default())
	for _, step := range steps {
		err = errors.Join(err, step.do(t.Context()))
	}
	if err := errors.Join(err, write(4001)); err != nil {
		t.Error(err)
	}
}
