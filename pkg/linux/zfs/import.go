package zfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// PoolOf returns the name of the pool that contains a dataset.
func PoolOf(dataset string) string {
	pool, _, _ := strings.Cut(dataset, "/")
	return pool
}

// ImportID returns a value that changes with each import of a dataset's pool, or "" if the
// pool is not imported. ImportID runs no command and never blocks on the pool.
//
// The value is the creation time of the pool's statistics, in nanoseconds since the boot
// (kstat_seq_show_headers in module/os/linux/spl/spl-kstat.c).
func ImportID(dataset string) (string, error) {
	path := filepath.Join(kstats, PoolOf(dataset), "iostats")
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	header, _, _ := strings.Cut(string(raw), "\n")
	fields := strings.Fields(header)
	if len(fields) != 7 {
		return "", fmt.Errorf("%s has the unexpected header %q", path, header)
	}
	return fields[5], nil
}

// ImportID calls the function of that name.
func (c *Client) ImportID(dataset string) (string, error) { return ImportID(dataset) }

// PoolProperty returns a property of a dataset's pool, such as guid or multihost.
func (c *Client) PoolProperty(ctx context.Context, dataset, property string) (string, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: "zpool", Args: []string{"get", "-H", "-p", "-o", "value", property, PoolOf(dataset)}})
	return strings.TrimSpace(string(out)), err
}

// MountpointFor returns the value of mountpoint that mounts a filesystem at dir. ZFS puts the pool's altroot before
// each path (zpoolprops(7)). If no value has that effect, the results are dir and false.
func MountpointFor(dir, altroot string) (string, bool) {
	if below, ok := strings.CutPrefix(dir+"/", strings.TrimSuffix(altroot, "/")+"/"); ok && path.IsAbs(dir) {
		return path.Join("/", below), true
	}
	return dir, !path.IsAbs(dir)
}
