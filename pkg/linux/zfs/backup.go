package zfs

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Sync waits until the writes to a dataset's pool are on disk. Only then do they count in the property written.
func (c *Client) Sync(ctx context.Context, dataset string) error {
	_, err := c.run.Run(ctx, run.Cmd{Tool: "zpool", Args: []string{"sync", PoolOf(dataset)}})
	return err
}

// Effective reads properties of any source with one command. The result has the datasets, their children and the
// bookmarks of both, by name.
func (c *Client) Effective(ctx context.Context, datasets, properties []string) (map[string]Dataset, error) {
	list, err := c.get(ctx, query{names: datasets, scope: []string{"-d", "2", "-t", "filesystem,volume,bookmark"}, properties: strings.Join(properties, ",")})
	byName := map[string]Dataset{}
	for _, d := range list {
		byName[d.Name] = d
	}
	return byName, err
}

// Bookmark creates a bookmark of a snapshot, with a short name.
func (c *Client) Bookmark(ctx context.Context, snapshot, name string) error {
	_, err := c.zfs(ctx, []string{"bookmark", snapshot, "#" + name}, snapshot)
	return err
}

// CloneReadOnly gives the snapshot of a zvol a device. The property snapdev would do that for all its snapshots.
func (c *Client) CloneReadOnly(ctx context.Context, snapshot, name string) error {
	_, err := c.zfs(ctx, []string{"clone", "-o", "readonly=on", "-o", "volmode=dev", snapshot, name}, snapshot, name)
	return err
}

// MountAt mounts a filesystem or a snapshot in the mount namespace of the calling thread.
func (c *Client) MountAt(ctx context.Context, name, dir string) error {
	flags := uintptr(serverMountFlags | unix.MS_NOATIME)
	if strings.Contains(name, "@") {
		flags |= unix.MS_RDONLY
	}
	return mountDataset(ctx, name, dir, flags)
}

// setProgram takes triples of a dataset, a user property and a value.
const setProgram = `local argv = (...).argv
for i = 1, #argv, 3 do
	if zfs.exists(argv[i]) then
		local errno = zfs.sync.set_prop(argv[i], argv[i + 1], argv[i + 2])
		assert(errno == 0, "cannot set a property of " .. argv[i] .. ": error " .. errno)
	end
end
`

// setBatch keeps the arguments for values of up to 400 bytes below maxProgramBytes.
const setBatch = 2000

// SetEach sets a short user property on each dataset of one pool, with one command for 2,000 of them.
// It skips missing datasets.
func (c *Client) SetEach(ctx context.Context, settings map[string]Setting) error {
	var triples []string
	for dataset, s := range settings {
		triples = append(triples, dataset, s.Name, s.Value)
	}
	for batch := range slices.Chunk(triples, 3*setBatch) {
		args := append([]string{"program", PoolOf(batch[0]), "-"}, batch...)
		if _, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: args, Stdin: []byte(setProgram)}); err != nil {
			return classify(err, "")
		}
	}
	return nil
}
