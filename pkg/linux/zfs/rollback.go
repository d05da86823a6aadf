package zfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// ErrNotNewest means that a dataset has a snapshot or bookmark that is newer than the target of a
// rollback.
var ErrNotNewest = errors.New("a newer snapshot or bookmark exists")

// destroyBatch is the number of snapshots that one command destroys. Their names are one argument,
// which Linux limits to 128 KiB.
const destroyBatch = 500

// Rollback discards all changes to a dataset since its newest snapshot. It returns ErrNotNewest for
// any other snapshot. Properties keep their values, except that a zvol gets the snapshot's volsize.
// A refreservation that equals the volsize follows it (zfs_rollback in libzfs_dataset.c).
//
// ZFS also rolls back a dataset that is mounted or open, so the caller must exclude its users.
// ErrNoSpace means that the snapshot exceeds the refquota, or that the pool cannot reserve the
// discarded data a second time (dsl_dataset_rollback_check).
func (c *Client) Rollback(ctx context.Context, snapshot string) error {
	dataset, _, _ := CutSnapshot(snapshot)
	_, err := c.zfs(ctx, []string{"rollback", snapshot}, snapshot, dataset)
	// The first message is from zfs(8), and the second from the kernel's own check.
	text := run.Stderr(err)
	if strings.HasPrefix(text, "cannot rollback to '"+snapshot+"': more recent snapshots") ||
		strings.HasPrefix(text, "cannot rollback '"+dataset+"': there is a snapshot or bookmark more recent") {
		return withCause(err, ErrNotNewest)
	}
	return err
}

// WrittenSince returns the bytes that a snapshot's dataset references and the snapshot does not.
// Deleted data does not count.
func (c *Client) WrittenSince(ctx context.Context, snapshot string) (int64, error) {
	dataset, name, _ := CutSnapshot(snapshot)
	out, err := c.zfs(ctx, []string{"get", "-Hp", "-o", "value", "written@" + name, dataset}, dataset)
	if err != nil {
		return 0, err
	}
	value := strings.TrimSpace(out)
	if value == "-" {
		return 0, fmt.Errorf("cannot open '%s': %w", snapshot, ErrNotExist)
	}
	return strconv.ParseInt(value, 10, 64)
}

// DestroySnapshots destroys the snapshots of one dataset that have the given short names. If one of
// them has a clone or a hold, the others of its batch of 500 remain too.
func (c *Client) DestroySnapshots(ctx context.Context, dataset string, names []string) error {
	full := make([]string, len(names))
	for i, name := range names {
		full[i] = dataset + "@" + name
		if err := checkSingleSnapshot(full[i]); err != nil {
			return err
		}
	}
	for batch := range slices.Chunk(names, destroyBatch) {
		err := despiteAutomounts(ctx, ofSnapshots(full...), func() error {
			_, err := c.zfs(ctx, []string{"destroy", dataset + "@" + strings.Join(batch, ",")}, dataset, full...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// DestroyBookmark destroys the bookmark of a dataset that has the given short name.
func (c *Client) DestroyBookmark(ctx context.Context, dataset, name string) error {
	_, err := c.zfs(ctx, []string{"destroy", dataset + "#" + name}, dataset+"#"+name)
	return err
}
