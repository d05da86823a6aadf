package mount

import (
	"context"
	"os/exec"

	"golang.org/x/sys/unix"
	mountutils "k8s.io/mount-utils"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/direct"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// isInstalled reports whether the node has a program. The result is not cached, so a package that
// is installed later takes effect without a restart.
func isInstalled(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// runMount runs the node's mount(8), or calls mount(2) if a necessary program is missing.
func (m *Mounter) runMount(ctx context.Context, source, target, fsType string, options, sensitiveOptions []string) error {
	hasPrograms := isInstalled("mount") && (!volume.IsNFSFilesystem(fsType) || isInstalled("mount.nfs"))
	if !hasPrograms {
		return direct.New(m.run).Mount(ctx, source, target, fsType, options, sensitiveOptions)
	}
	args, _ := mountutils.MakeMountArgsSensitive(source, target, fsType, options, sensitiveOptions)
	_, err := m.run.Run(ctx, run.Cmd{Tool: "mount", Args: args, SecretOptions: sensitiveOptions})
	return err
}

// runUnmount runs the node's umount(8), or calls umount2(2) if the program is missing. force
// aborts the NFS requests that are waiting for the server.
func (m *Mounter) runUnmount(ctx context.Context, target string, force bool) error {
	// Without --no-canonicalize, umount would access the mount point and hang if the server is down.
	args, flags := []string{"--no-canonicalize"}, unix.UMOUNT_NOFOLLOW
	if force {
		args, flags = append(args, "--internal-only", "--force"), flags|unix.MNT_FORCE
	}
	if !isInstalled("umount") {
		return kernel.New(m.run).Unmount(ctx, target, flags)
	}
	_, err := m.run.Run(ctx, run.Cmd{Tool: "umount", Args: append(args, target)})
	return err
}
