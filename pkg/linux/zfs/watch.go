package zfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// kstats is the directory with the kernel's statistics for each imported pool.
const kstats = "/proc/spl/kstat/zfs"

// Suspended is the state of a pool that blocks all I/O until its devices are back and
// zpool-clear(8) is run.
const Suspended = "SUSPENDED"

// PoolState returns the state of a dataset's pool, such as ONLINE, DEGRADED or SUSPENDED. It
// runs no command and never blocks on the pool (spa_state_to_name in module/zfs/spa_misc.c).
// It returns ErrNotExist if the pool is not imported.
func (c *Client) PoolState(_ context.Context, dataset string) (string, error) {
	pool, _, _ := strings.Cut(dataset, "/")
	raw, err := smallfile.Read(filepath.Join(kstats, pool, "state"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", &causeError{cause: ErrNotExist, err: fmt.Errorf("pool %s is not imported: %w", pool, err)}
	}
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(raw)), nil
}

// IsMounting reports whether `zpool import` or `zfs mount` is running on this host. The
// driver should not mount filesystems during that time, even though the pool is already
// visible. The running command would mount each filesystem again, on top of the driver's
// mount (zpool_enable_datasets in lib/libzfs/libzfs_mount.c).
func (c *Client) IsMounting(context.Context) (bool, error) {
	pids, err := procs.List(os.DirFS(procs.Host.Dir))
	if err != nil {
		return false, err
	}
	verbs := map[string]string{"zpool": "import", "zfs": "mount"}
	for _, pid := range pids {
		dir := filepath.Join(procs.Host.Dir, strconv.Itoa(pid))
		tool, err := os.ReadFile(dir + "/comm")
		// Read the cmdline file only for zfs and zpool processes, because the cmdline of an
		// unrelated hung process might be unreadable.
		if verb := verbs[strings.TrimSpace(string(tool))]; err == nil && verb != "" {
			var line []byte
			line, err = os.ReadFile(dir + "/cmdline")
			if argv := strings.Split(string(line), "\x00"); len(argv) > 1 && argv[1] == verb {
				return true, nil
			}
		}
		if err != nil && !procs.IsGone(err) {
			return false, err
		}
	}
	return false, nil
}

// Mounts returns the mount points of this host's ZFS filesystems, keyed by dataset.
func (c *Client) Mounts(context.Context) (map[string]string, error) {
	table, err := mount.Table()
	if err != nil {
		return nil, err
	}
	return Mountpoints(table), nil
}

// Mountpoints returns the mount point of each dataset in a mount table. Of several, it takes the first of those
// that are most like the dataset's name.
func Mountpoints(table []mount.Info) map[string]string {
	dirs := map[string]string{}
	for _, m := range table {
		if dir, seen := dirs[m.Source]; isDatasetRoot(m) && (!seen || likeness(m.Target, m.Source) > likeness(dir, m.Source)) {
			dirs[m.Source] = m.Target
		}
	}
	return dirs
}

// KeysMissing checks the direct children of parent and returns those whose encryption key is
// not loaded. It runs one command. It returns ErrNoParent if parent does not exist.
func (c *Client) KeysMissing(ctx context.Context, parent string) (map[string]bool, error) {
	out, err := c.zfs(ctx, []string{"get", "-H", "-d", "1", "-t", "filesystem,volume", "-o", "name,value", "keystatus", parent}, parent)
	if errors.Is(err, ErrNotExist) {
		return nil, withCause(err, ErrNoParent)
	}
	if err != nil {
		return nil, err
	}
	missing := map[string]bool{}
	for line := range strings.Lines(out) {
		if name, ok := strings.CutSuffix(strings.TrimSuffix(line, "\n"), "\tunavailable"); ok && name != parent {
			missing[name] = true
		}
	}
	return missing, nil
}
