package fakenode

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Alive implements node.Host.
func (n *Node) Alive(ctx context.Context, path string) error {
	_, err := n.stat(ctx, path)
	return err
}

// FilesystemBytes returns the size of the volume that is mounted at path. Callers
// build Usage of node.Host from it, because this package cannot import its result type.
func (n *Node) FilesystemBytes(ctx context.Context, path string) (int64, error) {
	sb, err := n.stat(ctx, path)
	n.Mu.Lock()
	defer n.Mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case err != nil:
		return 0, fault.New(fault.Unavailable, "%w", err)
	case sb.LUN != nil:
		return sb.LUN.FSSize, nil
	case n.host != nil:
		return n.host.ShareBytes(ctx, sb.Export.share)
	}
	return sb.Export.Size, nil
}

// stat returns the filesystem at path if its disk or server answers.
func (n *Node) stat(ctx context.Context, path string) (*Superblock, error) {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "tarn-syscall stat")
	if err != nil {
		return nil, err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	i, _ := n.Top(path)
	sb := n.Superblocks[NumberOf(i)]
	switch {
	case sb == nil:
		return nil, fmt.Errorf("stat: no volume is mounted at %s", path)
	case sb.Export != nil && sb.Export.Hang:
		return nil, n.hang(ctx, "stat")
	}
	return sb, n.access(sb)
}

// access returns the error that I/O on a filesystem would get.
func (n *Node) access(sb *Superblock) error {
	switch {
	case sb.Dead:
		return syscall.EIO
	case sb.LUN != nil:
		return sb.LUN.access()
	case sb.Export.Stale, !n.granted(sb.Export):
		return syscall.ESTALE
	}
	return nil
}

// SetReadOnly implements node.Host.
func (n *Node) SetReadOnly(ctx context.Context, device string, readOnly bool) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "tarn-syscall setro")
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Effect(fmt.Sprintf("setro %v", readOnly), func() error {
		d := n.deviceAt(device)
		if d == nil {
			return fault.New(fault.Unavailable, "%s is gone", device)
		}
		d.ReadOnly = readOnly
		return nil
	})
}

// DeviceNumber implements node.Host.
func (n *Node) DeviceNumber(path string) (major, minor int, err error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	i, ok := n.Top(path)
	if i.FSType != "devtmpfs" || i.Root == "/" {
		n.Violation("stat of %s, a %s mount that may hang", path, i.FSType)
	}
	num, isNode := n.BoundDevices[i.ID]
	if !ok || !isNode {
		return 0, 0, errors.New("not a block device")
	}
	return num.Major, num.Minor, nil
}

// BootID implements node.Host.
func (n *Node) BootID() (string, error) { return n.boot, nil }
