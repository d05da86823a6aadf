package receive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Inspect returns the volumes and tombstones of the copy, and the problems of those that this host cannot
// unlock. With readData, it also reads their snapshots, and marks the damaged volumes for the next round.
func (c Copy) Inspect(ctx context.Context, readData bool) (manifest.Tree, []manifest.Problem, error) {
	l, err := c.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex
	var problems []manifest.Problem
	err = forEach(l.Volumes(), func(e *manifest.Entry) error {
		err := c.checkKey(ctx, e)
		if readData {
			err = errors.Join(err, c.verify(ctx, e))
		} else if err == nil && isDamaged(e) {
			err = errors.New("`tarn pool verify` has found damaged data")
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

func isDamaged(e *manifest.Entry) bool { return e.IsVolume() && e.Has(volume.PropDamaged) }

func (c Copy) verify(ctx context.Context, e *manifest.Entry) error {
	if r, _ := record.Read(volume.ID{Pool: c.Parent, Component: e.Path}, e.Dataset); r.Err != nil {
		return r.Err
	}
	if len(ownSnapshots(e)) == 0 {
		return errors.New("no round has copied it")
	}
	switch err := c.readSnapshots(ctx, e); {
	case err == nil && isDamaged(e): // a scrub has repaired it
		return c.ZFS.Inherit(ctx, e.Name, volume.PropDamaged)
	case err != nil && ctx.Err() == nil:
		return errors.Join(err, c.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: volume.PropDamaged, Value: time.Now().UTC().Format(time.RFC3339)}}))
	default:
		return err
	}
}

// ownSnapshots omits the snapshots of other tools, which can disappear at any time.
func ownSnapshots(e *manifest.Entry) []zfs.Dataset {
	return slices.DeleteFunc(slices.Clone(e.Snapshots), record.IsForeignSnapshot)
}

// readSnapshots makes ZFS verify the checksum of each block once.
func (c Copy) readSnapshots(ctx context.Context, e *manifest.Entry) error {
	spec := zfs.SendSpec{IsRaw: e.Encryption() != ""}
	for _, s := range ownSnapshots(e) {
		spec.From, spec.Snapshot = spec.Snapshot, s.Name
		err := c.ZFS.Send(ctx, spec, func(stream io.Reader) error {
			_, err := io.Copy(io.Discard, stream)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot read %s: %w", s.Name, err)
		}
	}
	return nil
}
