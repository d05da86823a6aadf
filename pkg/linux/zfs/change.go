package zfs

import (
	"context"
	"strconv"
	"strings"

	gozfs "github.com/mistifyio/go-zfs/v4"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Spec describes a dataset to create.
type Spec struct {
	Name string
	// VolumeBytes is the size of a zvol, or zero for a filesystem. ZFS silently rounds the size
	// up to a multiple of the volblocksize.
	VolumeBytes int64
	// Thin creates a zvol without a reservation.
	Thin bool
	// Properties are passed to the command that creates the dataset. The kernel first creates
	// the dataset and then sets the properties. After a power loss, the dataset can therefore
	// exist without its properties.
	Properties []Setting
	// Key, if set, makes the dataset an encryption root with this raw key. Clone ignores Key,
	// because a clone always has the key of its origin.
	Key []byte
}

// Setting is a property to be set.
type Setting struct{ Name, Value string }

// Create creates a dataset. A new filesystem is not mounted, because `zfs create` runs
// `exportfs -ra` when it mounts a filesystem. Errors include ErrExists, ErrNoParent,
// ErrNoSpace, ErrNoKey and ErrBadValue.
func (c *Client) Create(ctx context.Context, s Spec) error {
	args := []string{"create"}
	if s.VolumeBytes > 0 {
		if s.Thin {
			args = append(args, "-s")
		}
		args = append(args, "-V", strconv.FormatInt(s.VolumeBytes, 10))
	} else {
		args = append(args, "-u")
	}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	if s.Key != nil {
		args = append(args, encryptionArgs(keyFromStdin)...)
	}
	_, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: append(args, s.Name), Stdin: s.Key})
	return classify(err, s.Name)
}

// Destroy destroys a single dataset or snapshot, and unmounts an idle filesystem first. It
// returns ErrBusy if the dataset is open or has a hold (zfs-hold(8)), and ErrDependents if
// it has children, snapshots or clones.
func (c *Client) Destroy(ctx context.Context, name string) error {
	if err := checkSingleSnapshot(name); err != nil {
		return err
	}
	return c.destroy(ctx, name, gozfs.DestroyDefault)
}

func (c *Client) destroy(ctx context.Context, name string, flag gozfs.DestroyFlag) error {
	return despiteAutomounts(ctx, ofSnapshots(name), func() error {
		return c.viaLibrary(ctx, "destroy", name, func() error { return (&gozfs.Dataset{Name: name}).Destroy(flag) })
	})
}

// Set sets one property. It does not prevent volsize from shrinking.
func (c *Client) Set(ctx context.Context, name string, s Setting) error {
	return c.viaLibrary(ctx, "set", name, func() error {
		return (&gozfs.Dataset{Name: name}).SetProperty(s.Name, s.Value)
	})
}

// SetAll sets several properties with one command. Their order does not matter.
//
// The command is not atomic. If a value is malformed, nothing is set. If the kernel rejects
// a value, such as a refquota below the used space, the other values are still set. User
// properties are always set together.
func (c *Client) SetAll(ctx context.Context, name string, list []Setting) error {
	args := []string{"set"}
	for _, p := range list {
		args = append(args, p.Name+"="+p.Value)
	}
	_, err := c.zfs(ctx, append(args, name), name)
	return err
}

// Inherit clears the local or received value of a property.
func (c *Client) Inherit(ctx context.Context, name, property string) error {
	_, err := c.zfs(ctx, []string{"inherit", property, name}, name)
	return err
}

// Rename renames a filesystem, zvol or snapshot without changing its mount. It returns
// ErrNoParent if the parent of the new name does not exist.
func (c *Client) Rename(ctx context.Context, from, to string) error {
	// zfs accepts -u (do not remount) only for filesystems.
	plain := []string{"rename", from, to}
	if strings.Contains(from, "@") || isKnownZvol(from) {
		_, err := c.zfs(ctx, plain, from, to)
		return err
	}
	_, err := c.zfs(ctx, []string{"rename", "-u", from, to}, from, to)
	if err != nil && strings.HasSuffix(run.Stderr(err), "operation not applicable to datasets of this type") {
		_, err = c.zfs(ctx, plain, from, to)
	}
	return err
}
