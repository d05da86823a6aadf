package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
)

// repository is a restic repository in memory. As in restic, snapshots with equal content share one blob.
// It is not safe for concurrent use, so tests act from its hooks.
type repository struct {
	zfs       *fakeZFS
	snapshots map[string]stored
	saves     int
	// The index still lists a rotten blob, so no save replaces it. Only a check of all data detects a hidden one.
	// Repair turns both into lost blobs.
	rotten, hidden, lost map[string]bool
	// calls counts the commands by verb. A command calls the hook for its verb before it takes effect.
	calls map[string]int
	hooks map[string]hook
	// subsets lists the arguments of Check.
	subsets []string
}

type hook func(context.Context) error

type stored struct {
	tags    []string
	content string
	// size includes the zeros after the content of an image.
	size int
}

func newRepository() *repository {
	return &repository{
		snapshots: map[string]stored{}, rotten: map[string]bool{}, hidden: map[string]bool{}, lost: map[string]bool{},
		calls: map[string]int{}, hooks: map[string]hook{},
	}
}

// fail makes all commands with a verb return err.
func (r *repository) fail(verb string, err error) {
	r.hooks[verb] = func(context.Context) error { return err }
}

// during calls a function within the next command with a verb.
func (r *repository) during(verb string, call hook) {
	r.hooks[verb] = func(ctx context.Context) error {
		delete(r.hooks, verb)
		return call(ctx)
	}
}

// command passes the pool's gate before and after its effect, so that the pool's faults also hit restic.
func (r *repository) command(ctx context.Context, verb string, effect func() error) error {
	r.calls[verb]++
	err := r.zfs.gate(ctx)
	if call := r.hooks[verb]; err == nil && call != nil {
		err = call(ctx)
	}
	if err == nil {
		err = effect()
	}
	return errors.Join(err, r.zfs.gate(ctx))
}

// onDataset keeps the dataset busy that was last mounted or opened.
func (r *repository) onDataset(ctx context.Context, verb string, m restic.Mount, effect func(dataset string) error) error {
	if m != nil {
		if err := m(""); err != nil {
			return err
		}
	}
	dataset := r.zfs.opened
	release, err := r.zfs.HoldOpen(dataset)
	if err != nil {
		return err
	}
	defer release()
	return r.command(ctx, verb, func() error { return effect(dataset) })
}

func (r *repository) add(s stored, parent string) string {
	if parent == "" || r.snapshots[parent].content != s.content {
		delete(r.lost, s.content)
	}
	r.saves++
	id := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, r.saves)))
	r.snapshots[id] = s
	return id
}

func (r *repository) read(id string) ([]byte, error) {
	s, ok := r.snapshots[id]
	if !ok || r.rotten[s.content] || r.lost[s.content] {
		return nil, fmt.Errorf("cannot load snapshot %.8s", id)
	}
	return append([]byte(s.content), make([]byte, s.size-len(s.content))...), nil
}

func (r *repository) tagged(tag string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.snapshots)), func(id string) bool { return !slices.Contains(r.snapshots[id].tags, tag) })
}

func (r *repository) Init(ctx context.Context) error {
	return r.command(ctx, "init", func() error { return restic.ErrExists })
}

func (r *repository) Snapshots(ctx context.Context, tag string) (list []restic.Snapshot, err error) {
	err = r.command(ctx, "list", func() error {
		for _, id := range r.tagged(tag) {
			list = append(list, restic.Snapshot{ID: id, Tags: r.snapshots[id].tags})
		}
		return nil
	})
	return list, err
}

func (r *repository) SaveFiles(ctx context.Context, m restic.Mount, parent string, tags []string, _ restic.Progress) (id string, err error) {
	err = r.onDataset(ctx, "read", m, func(dataset string) error {
		if _, ok := r.snapshots[parent]; !ok && parent != "" {
			return errors.New("the parent is missing")
		}
		content := r.zfs.read(dataset)
		id = r.add(stored{tags, content, len(content)}, parent)
		return nil
	})
	return id, err
}

func (r *repository) SaveImage(ctx context.Context, device *os.File, size int64, tags []string, _ restic.Progress) (id string, err error) {
	err = r.onDataset(ctx, "read", nil, func(dataset string) error {
		if size != r.zfs.VolumeBytes(dataset) {
			return errors.New("the disk has another size")
		}
		content, err := io.ReadAll(device)
		id = r.add(stored{tags, string(content), int(size)}, "")
		return err
	})
	return id, err
}

func (r *repository) SaveBytes(ctx context.Context, _ string, content []byte, tags []string) (id string, err error) {
	err = r.command(ctx, "receipt", func() error {
		id = r.add(stored{tags, string(content), len(content)}, "")
		return nil
	})
	return id, err
}

func (r *repository) Dump(ctx context.Context, id, name string, to io.Writer) error {
	write := func(string) error {
		content, err := r.read(id)
		_, failure := io.Copy(to, bytes.NewReader(content))
		return errors.Join(err, failure)
	}
	if name == restic.ImageName {
		return r.onDataset(ctx, "restore", nil, write)
	}
	return r.command(ctx, "dump", func() error { return write("") })
}

func (r *repository) RestoreFiles(ctx context.Context, id string, m restic.Mount, _ restic.Progress) error {
	return r.onDataset(ctx, "restore", m, func(dataset string) error { return r.writeFile(id, r.zfs.Content(dataset)) })
}

func (r *repository) Extract(ctx context.Context, id string, _ []string, dir string) error {
	return r.command(ctx, "restore", func() error { return r.writeFile(id, dir) })
}

func (r *repository) writeFile(id, dir string) error {
	content, err := r.read(id)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, "data"), content, 0o644))
}

// Forget can be interrupted after each snapshot.
func (r *repository) Forget(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return r.command(ctx, "forget", func() error {
		for _, id := range ids {
			delete(r.snapshots, id)
			if err := r.zfs.gate(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *repository) Unlock(ctx context.Context) error {
	return r.command(ctx, "unlock", func() error { return nil })
}

func (r *repository) Prune(ctx context.Context) error {
	return r.command(ctx, "prune", func() error { return nil })
}

func (r *repository) Check(ctx context.Context, subset string) (d restic.Damage, err error) {
	err = r.command(ctx, "check", func() error {
		r.subsets = append(r.subsets, subset)
		for _, s := range r.snapshots {
			if r.lost[s.content] || r.rotten[s.content] && (subset == "" || !r.hidden[s.content]) {
				d.Text = "a pack is bad"
			}
		}
		return nil
	})
	return d, err
}

func (r *repository) Repair(ctx context.Context, _ restic.Damage) (damaged []string, err error) {
	err = r.command(ctx, "repair", func() error {
		maps.Copy(r.lost, r.rotten)
		clear(r.rotten)
		for id, s := range r.snapshots {
			if r.lost[s.content] {
				damaged = append(damaged, id)
			}
		}
		return nil
	})
	return damaged, err
}
