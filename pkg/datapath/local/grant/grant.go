// Package grant holds the files through which a controller and a node service on one machine agree on
// local access. They are below /run, so that no other machine can read them and a reboot removes them.
//
// A grant is to a local volume what an export is to a remote one: the controller derives it from the
// publication, and the node cannot mount without it. Removing a grant ends no existing mount. Package
// fence does that.
package grant

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Grant allows the node service of this machine to use a volume directly. The controller and the node
// can have different versions, so the only allowed change is a new optional field.
type Grant struct {
	VolumeID string `json:"volumeID"`
	Dataset  string `json:"dataset"`
	// Serial is the identity under which the volume would be exported.
	Serial   string `json:"serial"`
	Protocol string `json:"protocol"`
	// Mountpoint is where the storage host itself mounts a filesystem.
	Mountpoint string `json:"mountpoint,omitempty"`
	Node       string `json:"node"`
	ReadOnly   bool   `json:"readOnly,omitempty"`
	// Import is the result of zfs.ImportID. After another import, the volume may belong to another node.
	// It is empty once the grant is revoked.
	Import string `json:"import"`
	// Pods has the UIDs of the pods that had a raw disk when its grant was revoked, separated by spaces.
	Pods string `json:"pods,omitempty"`
}

// IsDisk reports whether the volume is a zvol.
func (g Grant) IsDisk() bool { return volume.KindOf(g.Protocol) == volume.Disk }

// Store is the directory of one installation.
type Store struct{ Dir string }

const grantPrefix = "volume-"

// lockBackoff paces the wait for a lock file.
var lockBackoff = retry.Backoff{First: 5 * time.Millisecond, Max: 200 * time.Millisecond}

func (s Store) path(volumeID string) string {
	return filepath.Join(s.Dir, grantPrefix+url.PathEscape(volumeID))
}

// Get returns a volume's grant. A partly written grant exists, but is the zero value.
func (s Store) Get(volumeID string) (g Grant, exists bool, err error) {
	content, err := os.ReadFile(s.path(volumeID))
	if errors.Is(err, fs.ErrNotExist) {
		return Grant{}, false, nil
	}
	return decode(content), true, err
}

func decode(content []byte) (g Grant) {
	if json.Unmarshal(content, &g) != nil {
		return Grant{}
	}
	return g
}

// List returns the grants of a pool, including the revoked ones.
func (s Store) List(pool string) (list []Grant, _ error) {
	components, err := s.names(grantPrefix + url.PathEscape(pool+"/"))
	for _, component := range components {
		if g, _, err := s.Get(pool + "/" + component); err != nil {
			return nil, err
		} else if g.Dataset != "" {
			list = append(list, g)
		}
	}
	return list, err
}

// names returns the rest of each file name that has the prefix.
func (s Store) names(prefix string) (list []string, _ error) {
	entries, err := os.ReadDir(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), prefix); ok {
			list = append(list, rest)
		}
	}
	return list, err
}

// Put stores a grant. It writes in place, because the file is also the lock.
func (s Store) Put(g Grant) error {
	f, err := lock.Open(s.path(g.VolumeID))
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(0), json.NewEncoder(f).Encode(g), f.Close())
}

// Use calls fn with a volume's grant, or with the zero value. Remove waits until fn has returned.
func (s Store) Use(ctx context.Context, volumeID string, fn func(Grant) error) error {
	f, err := os.Open(s.path(volumeID))
	if errors.Is(err, fs.ErrNotExist) {
		return fn(Grant{})
	} else if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	if err := flock(ctx, f, unix.LOCK_SH); err != nil {
		return fault.New(fault.Unavailable, "volume %s is being unpublished: %w", volumeID, err)
	}
	content, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	return fn(decode(content))
}

// Revoke invalidates a grant without waiting, and adds pods to it. The file stays, because the volume may still have users.
func (s Store) Revoke(volumeID string, pods ...string) error {
	g, exists, err := s.Get(volumeID)
	if !exists || err != nil {
		return err
	}
	pods = slices.Concat(pods, strings.Fields(g.Pods))
	slices.Sort(pods)
	g.VolumeID, g.Import, g.Pods = volumeID, "", strings.Join(slices.Compact(pods), " ")
	return s.Put(g)
}

// Remove calls release while the node cannot mount the volume. If that succeeds, it removes the grant.
// It returns fault.Unavailable if the node is mounting right now.
func (s Store) Remove(volumeID string, release func() error) error {
	f, err := os.OpenFile(s.path(volumeID), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return release()
	} else if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fault.New(fault.Unavailable, "the node service of the storage host is mounting volume %s: %w", volumeID, err)
	}
	if err := release(); err != nil {
		return err
	}
	// A call of Use may already have opened the file.
	return errors.Join(f.Truncate(0), os.Remove(f.Name()))
}

func flock(ctx context.Context, f *os.File, how int) (err error) {
	for range lockBackoff.Attempts(ctx) {
		if err = unix.Flock(int(f.Fd()), how|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
	}
	return ctx.Err()
}
