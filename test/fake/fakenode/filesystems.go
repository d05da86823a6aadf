package fakenode

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (n *Node) disk(device string) (*Device, error) {
	if d := n.deviceAt(device); d != nil {
		return d, nil
	}
	return nil, fault.New(fault.Unavailable, "%s is gone", device)
}

func (n *Node) readableDisk(device string) (*Device, error) {
	d, err := n.disk(device)
	if err != nil {
		return nil, err
	}
	if err := d.LUN.access(); err != nil {
		return nil, fault.New(fault.Unavailable, "%s cannot be read: %w", device, err)
	}
	return d, nil
}

// Probe implements node.Filesystems.
func (n *Node) Probe(ctx context.Context, device string) (mount.Content, error) {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "blkid")
	if err != nil {
		return mount.Content{}, err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.readableDisk(device)
	switch {
	case ctx.Err() != nil:
		return mount.Content{}, ctx.Err()
	case err != nil:
		return mount.Content{}, err
	case d.LUN.Content == "" && d.LUN.Mark == "":
		return mount.Content{Blank: true, Description: "nothing"}, nil
	case d.LUN.Content == "", d.LUN.Content == UnknownData:
		return mount.Content{Description: "unknown data", Mark: d.LUN.Mark}, nil
	}
	return mount.Content{
		FSType: d.LUN.Content, Description: "a filesystem of type " + d.LUN.Content, Mark: d.LUN.Mark,
		Geometry: mount.Geometry{Blocks: uint64(d.LUN.FSSize), Possible: uint64(d.Size)},
	}, nil
}

// RequireMkfs implements node.Filesystems.
func (n *Node) RequireMkfs(string) error {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	if n.LacksMkfs {
		return fault.New(fault.Unavailable, "cannot format the disk: %w", exec.ErrNotFound)
	}
	return nil
}

// Mark implements node.Filesystems.
func (n *Node) Mark(ctx context.Context, device, serial string) error {
	return n.setMark(ctx, "mark", device, func(string) string { return serial })
}

// Unmark implements node.Filesystems.
func (n *Node) Unmark(ctx context.Context, device, serial string) error {
	return n.setMark(ctx, "unmark", device, func(old string) string { return strings.TrimPrefix(old, serial) })
}

func (n *Node) setMark(ctx context.Context, effect, device string, change func(old string) string) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, effect)
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.readableDisk(device)
	if err != nil || change(d.LUN.Mark) == d.LUN.Mark {
		return err
	}
	return n.Effect(effect, func() error {
		if n.used(d.Number) || d.writeProtected() {
			n.Violation("%s on a device that is mounted or write-protected", effect)
		}
		d.LUN.Mark = change(d.LUN.Mark)
		return nil
	})
}

// Format implements node.Filesystems.
func (n *Node) Format(ctx context.Context, device, fsType string, probed mount.Content, again bool) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "mkfs")
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.readableDisk(device)
	if err != nil {
		return err
	}
	begun := false
	err = n.Effect("mkfs", func() error {
		switch {
		case n.used(d.Number):
			n.Violation("mkfs on a device that is used")
			return fault.New(fault.Unavailable, "%s is in use", device)
		case d.writeProtected() || d.ReadOnly || (d.LUN.Content != "" || !probed.Blank) && !again:
			n.Violation("mkfs on a device that is write-protected or not blank (%s)", d.LUN.Content)
			return fault.New(fault.Precondition, "%s is not formatted", device)
		}
		begun = true
		if err := n.blockTool(ctx); err != nil {
			return fmt.Errorf("mkfs: %w", err)
		}
		d.LUN.format(fsType, fmt.Sprint("uuid-", len(n.Effects)), d.Size)
		return nil
	})
	if err != nil && begun {
		d.LUN.Content = UnknownData // mkfs failed after it began to write
	}
	return err
}

// Check implements node.Filesystems.
func (n *Node) Check(ctx context.Context, device, _ string) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "fsck")
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.readableDisk(device)
	if err != nil {
		return err
	}
	return n.Effect("fsck", func() error {
		if n.used(d.Number) || d.writeProtected() {
			n.Violation("fsck on a device that is mounted or write-protected")
			return fault.New(fault.Unavailable, "%s is mounted or write-protected", device)
		}
		if d.LUN.Damaged {
			return fault.New(fault.Precondition, "%s: run fsck by hand", device)
		}
		return n.blockTool(ctx)
	})
}

// Grow implements node.Filesystems. It uses the size that the node last read.
func (n *Node) Grow(ctx context.Context, device, mountPath string, _ mount.Geometry) (bool, error) {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "grow")
	if err != nil {
		return false, err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.readableDisk(device)
	if err != nil {
		return false, err
	}
	grown := false
	err = n.Effect("grow", func() error {
		i, ok := n.Top(mountPath)
		if !ok || NumberOf(i) != d.Number {
			return fault.New(fault.Precondition, "%s is not mounted at %s", device, mountPath)
		}
		if n.readOnly(i) {
			n.Violation("grow of a read-only filesystem")
			return nil
		}
		grown = d.LUN.FSSize < d.Size
		d.LUN.grow(d.Size)
		return nil
	})
	return grown, err
}

// SizeBytes implements node.Filesystems.
func (n *Node) SizeBytes(device string) (int64, error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.disk(device)
	if err != nil {
		return 0, err
	}
	return d.Size, nil
}

// ErrorCount implements node.Filesystems.
func (n *Node) ErrorCount(major, minor int) (int64, error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	if sb := n.Superblocks[Number{major, minor}]; sb != nil && sb.LUN != nil {
		return sb.LUN.FSErrors, nil
	}
	return 0, nil
}

// InitRoot implements node.Filesystems.
func (n *Node) InitRoot(_ context.Context, dir string, uid, gid, mode uint32) error {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Effect("init root", func() error {
		i, ok := n.Top(dir)
		if !ok || slices.Contains(i.Options, "ro") {
			n.Violation("chmod of %s, which is not a writable mount", dir)
			return nil
		}
		n.Superblocks[NumberOf(i)].LUN.Root = volume.Root{UID: uid, GID: gid, Mode: mode}
		return nil
	})
}

// overlayMajor is the major number of an overlay. Its minor number is that of its disk.
const overlayMajor = 253

// Overlay implements node.Filesystems.
func (n *Node) Overlay(_ context.Context, id, path, _ string) (string, error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d, err := n.disk(path)
	if err != nil {
		return "", err
	}
	return path + "-overlay", n.Effect("overlay", func() error {
		if n.Overlays[id] != nil {
			return errors.New("dmsetup: Device or resource busy")
		}
		view := *d.LUN
		n.Overlays[id] = &Device{Number: Number{overlayMajor, d.Number.Minor}, path: path + "-overlay", LUN: &view}
		return nil
	})
}

// RemoveOverlay implements node.Filesystems.
func (n *Node) RemoveOverlay(_ context.Context, id string) error {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	d := n.Overlays[id]
	if d == nil {
		return nil
	}
	return n.Effect("remove overlay", func() error {
		if n.used(d.Number) {
			return fault.New(fault.Unavailable, "the overlay is in use")
		}
		delete(n.Overlays, id)
		return nil
	})
}

// Origin implements node.Filesystems.
func (n *Node) Origin(major, minor int) (int, int) {
	if major == overlayMajor {
		major = 8
	}
	return major, minor
}
