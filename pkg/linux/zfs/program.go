package zfs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// eachProgram applies one function of zfs.sync to each name, and returns the error numbers by name.
// ZFS runs a channel program within one transaction group (zfs-program(8)).
const eachProgram = `local argv = (...).argv
local failed = {}
for i = 2, #argv do
	local errno
	if argv[1] == "bookmark" then
		errno = zfs.sync.bookmark(argv[i], (string.gsub(argv[i], "@", "#")))
	else
		errno = zfs.sync[argv[1]](argv[i])
	end
	if errno ~= 0 then
		failed[argv[i]] = errno
	end
end
return failed
`

// maxProgramBytes limits the names of one program. Linux allows 2 MiB of arguments with the default stack size.
const maxProgramBytes = 3 << 19

// SnapshotEach creates snapshots in one pool at the same instant, and returns the failures by name.
// Unlike in Snapshot, a failure does not prevent the other snapshots. Failures include ErrNoSpace and ErrNotExist.
// More than about 10,000 snapshots take several instants.
func (c *Client) SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return c.forEach(ctx, "snapshot", snapshots)
}

// DestroyEach destroys snapshots of any datasets of one pool, and returns the failures by name.
func (c *Client) DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	failures, err := c.forEach(ctx, "destroy", snapshots)
	busy := slices.DeleteFunc(slices.Clone(snapshots), func(name string) bool { return !errors.Is(failures[name], ErrBusy) })
	if len(busy) == 0 {
		return failures, err
	}
	// A channel program unmounts no snapshot below .zfs, and ZFS never ends some of those mounts.
	if hasUnmounted, err := unmountAutomounts(ctx, ofSnapshots(busy...)); !hasUnmounted {
		return failures, err
	}
	remaining, err := c.forEach(ctx, "destroy", busy)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(failures, func(_ string, failure error) bool { return errors.Is(failure, ErrBusy) })
	maps.Copy(failures, remaining)
	return failures, nil
}

// BookmarkEach gives snapshots of one pool a bookmark with their own short name, and returns the failures by snapshot.
// Failures include ErrNoSpace, ErrExists and ErrNotExist.
func (c *Client) BookmarkEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return c.forEach(ctx, "bookmark", snapshots)
}

func (c *Client) forEach(ctx context.Context, function string, snapshots []string) (map[string]error, error) {
	longest := 0
	for _, name := range snapshots {
		if !strings.Contains(name, "@") {
			return nil, fmt.Errorf("cannot %s %s: %w", function, name, errNotSingleSnapshot)
		}
		longest = max(longest, len(name))
	}
	failures := map[string]error{}
	const overhead = 9 // a pointer and a terminating zero
	for batch := range slices.Chunk(snapshots, maxProgramBytes/(longest+overhead)) {
		args := []string{"program", "-j", PoolOf(batch[0]), "-", function}
		out, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: append(args, batch...), Stdin: []byte(eachProgram)})
		if failed := new(run.Error); errors.As(err, &failed) {
			failed.Line = "zfs " + strings.Join(args, " ") // omit the names
		}
		var result struct{ Return map[string]unix.Errno }
		if err == nil {
			err = json.Unmarshal(out, &result)
		}
		if err != nil {
			return nil, err
		}
		for name, errno := range result.Return {
			failures[name] = cmp.Or(programErrors[errno], error(errno))
		}
	}
	return failures, nil
}

var programErrors = map[unix.Errno]error{unix.ENOENT: ErrNotExist, unix.ENOSPC: ErrNoSpace, unix.EDQUOT: ErrNoSpace, unix.EBUSY: ErrBusy, unix.EEXIST: ErrExists}
