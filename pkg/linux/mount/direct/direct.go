// Package direct mounts on a node that lacks mount(8) or mount.nfs(8). It accepts the options of
// these programs and turns them into calls of mount(2). It does not verify the result.
package direct

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Mounter mounts without the node's programs. It is safe for concurrent use.
type Mounter struct {
	// Tests replace these functions.
	mount      func(context.Context, kernel.Mount) error
	lookup     func(ctx context.Context, network, host string) ([]netip.Addr, error)
	hasSELinux func() bool
}

// New returns a Mounter that starts its child processes with r.
func New(r *run.Runner) *Mounter {
	return &Mounter{mount: kernel.New(r).Mount, lookup: net.DefaultResolver.LookupNetIP, hasSELinux: hasSELinux}
}

func hasSELinux() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return err == nil
}

// Mount mounts source at target. The values of the secretOptions are masked in logs and errors.
//
// If the kernel refuses, the error wraps its syscall.Errno. Mount returns fault.Precondition for
// options that need the node's programs, and fault.Unavailable for a name that it cannot resolve.
func (m *Mounter) Mount(ctx context.Context, source, target, fsType string, options, secretOptions []string) error {
	o, err := parseOptions(input.MountOptions(slices.Concat(options, secretOptions)...), m.hasSELinux())
	if err != nil {
		return err
	}
	call := kernel.Mount{Source: source, Target: target, FSType: fsType, Flags: o.flags, SecretOptions: secretOptions}
	if volume.IsNFSFilesystem(fsType) {
		err = m.mountNFS(ctx, call, o.data)
	} else {
		call.Data = strings.Join(o.data, ",")
		err = m.mount(ctx, call)
	}
	if errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("the kernel has no filesystem %s: load its module: %w", fsType, err)
	}
	// The kernel changes the propagation only in a call of its own.
	for i := 0; err == nil && i < len(o.propagation); i++ {
		err = m.mount(ctx, kernel.Mount{Source: "none", Target: target, Flags: o.propagation[i]})
	}
	return err
}
