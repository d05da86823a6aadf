package receive

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Inspect returns the volumes and tombstones of the copy, and the problems of those that this host cannot
// unlock. With readData, it also reads the newest snapshot of each, which makes ZFS verify its checksums.
func (c Copy) Inspect(ctx context.Context, readData bool) (manifest.Tree, []manifest.Problem, error) {
	l, err := c.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex
	var problems []manifest.Problem
	err = forEach(l.Volumes(), func(e *manifest.Entry) error {
		err := c.checkKey(ctx, e)
		if err == nil && readData {
			err = c.readData(ctx, e)
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			problems = append(problems, manifest.Problem{UUID: e.UUID(), Name: e.Path, Text: err.Error()})
		}
		return ctx.Err()
	})
	slices.SortFunc(problems, func(a, b manifest.Problem) int { return strings.Compare(a.Name, b.Name) })
	return l.Volumes(), problems, err
}

func (c Copy) readData(ctx context.Context, e *manifest.Entry) error {
	if r, _ := record.Read(volume.ID{Pool: c.Parent, Component: e.Path}, e.Dataset); r.Err != nil {
		return r.Err
	}
	if len(e.Snapshots) == 0 {
		return errors.New("no round has copied it")
	}
	spec := zfs.SendSpec{Snapshot: e.Snapshots[len(e.Snapshots)-1].Name, IsRaw: e.Encryption() != ""}
	return c.ZFS.Send(ctx, spec, func(stream io.Reader) error {
		_, err := io.Copy(io.Discard, stream)
		return err
	})
}
