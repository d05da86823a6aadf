package dispatch

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// index has the names of the live volumes. unread names the pools that it lacks.
type index struct {
	volumes []api.Names
	unread  error
}

func (f *Fleet) readIndex(ctx context.Context, pools ...string) (x index) {
	x.volumes, x.unread = listPools(ctx, f, api.ListNames, pools...)
	return x
}

// FindVolume returns the ID of the live volume to which a command's argument refers.
func (f *Fleet) FindVolume(ctx context.Context, name string) (string, error) {
	// An ID needs only its own pool, so that a hung pool elsewhere causes no delay.
	if name = strings.TrimSpace(name); strings.Contains(name, "/") && slices.Contains(f.Pools, poolOf(name)) {
		x := f.readIndex(ctx, poolOf(name))
		if x.unread != nil {
			return "", x.unread
		}
		if slices.ContainsFunc(x.volumes, func(v api.Names) bool { return v.ID == name }) {
			return name, nil
		}
	}
	return f.readIndex(ctx, f.Pools...).find(name)
}

// find accepts a claim only if all pools were read. A recreated claim can have a retained volume on one host, and its
// present volume on the host that is down.
func (x index) find(name string) (string, error) {
	name = strings.TrimSpace(name)
	var matches []string
	for _, v := range x.volumes {
		if v.ID == name {
			return v.ID, nil
		}
		if record.RefersTo(name, v.ID, v.UUID, v.Dataset, v.Owner) {
			matches = append(matches, v.ID)
		}
	}
	switch {
	case x.unread != nil && len(matches) == 0:
		return "", fmt.Errorf("cannot find volume %s: %w", volume.Printable(name), x.unread)
	case x.unread != nil && len(matches) == 1:
		return "", doubtError(name, matches[0], x.unread)
	}
	return pool.OnlyMatch(name, matches, fault.New(fault.NotFound, "volume %s does not exist: use a volume from `tarn volumes`", volume.Printable(name)))
}

func doubtError(name, match string, unread error) error {
	return fault.New(fault.Unavailable, "%s may also be in a pool that cannot be read: pass %s if you mean that volume\n%w", volume.Printable(name), match, unread)
}
