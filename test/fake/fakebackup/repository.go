package fakebackup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Repository is a host's connection to a restic repository in memory.
// Its methods are safe for concurrent use, but its fields are not, so tests act from its hooks.
type Repository struct {
	*store
	ZFS *ZFS
	// Calls counts the commands by verb. A command calls the hook for its verb before it takes effect.
	Calls map[string]int
	Hooks map[string]Hook
	// Outage is the result of all commands, unless it is nil.
	Outage error
	// Subsets lists the arguments of Check.
	Subsets []string
	// Parents lists the arguments of SaveFiles.
	Parents []restic.Parent
	// Each save of files reports that it lacks Unreadable, and each restore of files that it lacks Unwritable.
	Unreadable, Unwritable volume.Missing
	// NoFUSE is the result of CheckFUSE, and IndexErr the error of PiecesIn.
	NoFUSE, IndexErr error
	// SkipsData makes a check that finds damage report that it has not downloaded everything.
	SkipsData bool
}

// store is what all connections share. As in restic, snapshots with equal content share one blob.
type store struct {
	mu     sync.Mutex
	Stored map[string]Snapshot
	saves  int
	// Salt keeps the IDs of snapshots apart from those of another repository. In restic, they never coincide.
	Salt string
	// The index still lists a rotten blob, so no save replaces it. Only a check of all data detects a hidden one.
	// Repair turns both into lost blobs.
	Rotten, Hidden, Lost map[string]bool
	// layouts has the snapshots with segments.
	layouts map[string]segment.Layout
}

// Hook runs within a command. Its error fails the command.
type Hook func(context.Context) error

// Snapshot is a saved text.
type Snapshot struct {
	Tags    []string
	Content string
	// Size includes the zeros after the content of an image.
	Size int
}

// NewRepository returns an empty repository. Set its ZFS before the first command.
func NewRepository() *Repository {
	empty := &store{Stored: map[string]Snapshot{}, Rotten: map[string]bool{}, Hidden: map[string]bool{}, Lost: map[string]bool{}, layouts: map[string]segment.Layout{}}
	return (&Repository{store: empty}).Connect(nil)
}

// Connect returns another host's connection to the same repository.
func (r *Repository) Connect(z *ZFS) *Repository {
	return &Repository{store: r.store, ZFS: z, Calls: map[string]int{}, Hooks: map[string]Hook{}}
}

// Fail makes all commands with a verb return err.
func (r *Repository) Fail(verb string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Hooks[verb] = func(context.Context) error { return err }
}

// During calls a function within the next command with a verb.
func (r *Repository) During(verb string, call Hook) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Hooks[verb] = func(ctx context.Context) error {
		r.locked(func() { delete(r.Hooks, verb) })
		return call(ctx)
	}
}

func (r *Repository) locked(access func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	access()
}

// Count returns the number of commands with a verb.
func (r *Repository) Count(verb string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Calls[verb]
}

// Get returns a snapshot, even a damaged one.
func (r *Repository) Get(id string) (s Snapshot, exists bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, exists = r.Stored[id]
	return s, exists
}

// command calls checkFaults before and after its effect, so that the pool's faults also hit restic.
func (r *Repository) command(ctx context.Context, verb string, effect func() error) error {
	var call Hook
	r.locked(func() { r.Calls[verb]++ })
	err := cmp.Or(r.Outage, r.ZFS.checkFaults(ctx))
	if r.locked(func() { call = r.Hooks[verb] }); err == nil && call != nil {
		err = call(ctx)
	}
	if err == nil {
		err = effect()
	}
	return errors.Join(err, r.ZFS.checkFaults(ctx))
}

// onDataset keeps the dataset busy that was last mounted or opened.
func (r *Repository) onDataset(ctx context.Context, verb string, m restic.Mount, effect func(dataset string) error) error {
	dataset, err := r.ZFS.datasetOf(m)
	if err != nil {
		return err
	}
	release, err := r.ZFS.HoldOpen(dataset)
	if err != nil {
		return err
	}
	defer release()
	return r.command(ctx, verb, func() error { return effect(dataset) })
}

// Add stores a snapshot, and returns its ID.
func (r *Repository) Add(s Snapshot, parent string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if parent == "" || r.Stored[parent].Content != s.Content {
		delete(r.Lost, s.Content)
	}
	r.saves++
	id := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, r.Salt, r.saves)))
	r.Stored[id] = s
	return id
}

// Read returns the content of a snapshot, unless it is damaged.
func (r *Repository) Read(id string) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, ok := r.Stored[id]
	if !ok || r.Rotten[s.Content] || r.Lost[s.Content] {
		return nil, fmt.Errorf("cannot load snapshot %.8s: %w", id, restic.ErrDamaged)
	}
	return append([]byte(s.Content), make([]byte, s.Size-len(s.Content))...), nil
}

// Tagged returns the IDs of the snapshots with a tag.
func (r *Repository) Tagged(tag string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Stored)), func(id string) bool { return !slices.Contains(r.Stored[id].Tags, tag) })
}

// Init implements target.Repository.
func (r *Repository) Init(ctx context.Context) error {
	return r.command(ctx, "init", func() error { return restic.ErrExists })
}

// Snapshots implements target.Repository.
func (r *Repository) Snapshots(ctx context.Context, tag string) (list []restic.Snapshot, err error) {
	err = r.command(ctx, "list", func() error {
		for _, id := range r.Tagged(tag) {
			s, _ := r.Get(id)
			list = append(list, restic.Snapshot{ID: id, Tags: s.Tags})
		}
		return nil
	})
	return list, err
}

// SaveFiles implements target.Repository.
func (r *Repository) SaveFiles(ctx context.Context, m restic.Mount, parent restic.Parent, tags []string, _ restic.Progress) (saved restic.Saved, err error) {
	err = r.onDataset(ctx, "read", m, func(dataset string) error {
		if _, ok := r.Get(parent.ID); !ok && parent.ID != "" {
			return errors.New("the parent is missing")
		}
		content := r.ZFS.Read(dataset)
		saved.ID = r.Add(Snapshot{tags, content, len(content)}, parent.ID)
		r.locked(func() { r.Parents = append(r.Parents, parent) })
		return nil
	})
	return saved, orIncomplete(err, r.Unreadable)
}

func orIncomplete(err error, m volume.Missing) error {
	if err != nil || m.IsZero() {
		return err
	}
	return &restic.IncompleteError{Missing: m}
}

// SaveImage implements target.Repository.
func (r *Repository) SaveImage(ctx context.Context, device *os.File, size int64, tags []string, _ restic.Progress) (saved restic.Saved, err error) {
	err = r.onDataset(ctx, "read", nil, func(dataset string) error {
		if size != r.ZFS.VolumeBytes(dataset) {
			return errors.New("the disk has another size")
		}
		content, err := io.ReadAll(device)
		saved = restic.Saved{ID: r.Add(Snapshot{tags, string(content), int(size)}, ""), ReadBytes: size}
		return err
	})
	return saved, err
}

// SaveImageFrom implements target.Repository.
func (r *Repository) SaveImageFrom(ctx context.Context, disk io.ReaderAt, size int64, tags []string, _ restic.Progress) (saved restic.Saved, err error) {
	err = r.onDataset(ctx, "read", nil, func(string) error {
		content, err := readText(disk, size)
		saved = restic.Saved{ID: r.Add(Snapshot{tags, string(content), int(size)}, ""), ReadBytes: size}
		return err
	})
	return saved, err
}

// readText omits the zeros of an unreadable disk.
func readText(disk io.ReaderAt, size int64) ([]byte, error) {
	content, err := io.ReadAll(io.NewSectionReader(disk, 0, size))
	return bytes.TrimRight(content, "\x00"), err
}

// SaveBytes implements target.Repository.
func (r *Repository) SaveBytes(ctx context.Context, _ string, content []byte, tags []string) (id string, err error) {
	err = r.command(ctx, "receipt", func() error {
		id = r.Add(Snapshot{tags, string(content), len(content)}, "")
		return nil
	})
	return id, err
}

// ReadBytes implements target.Repository.
func (r *Repository) ReadBytes(ctx context.Context, s restic.Snapshot, _ string) (content []byte, err error) {
	err = r.command(ctx, "dump", func() (err error) {
		content, err = r.Read(s.ID)
		return err
	})
	return content, err
}

// ReadImage implements target.Repository.
func (r *Repository) ReadImage(ctx context.Context, id string, size int64, to io.Writer) error {
	if r.layout(id).DiskBytes > 0 {
		return fmt.Errorf("the snapshot lacks %s", restic.ImageName)
	}
	return r.onDataset(ctx, "restore", nil, func(string) error {
		content, err := r.Read(id)
		if err == nil && int64(len(content)) != size {
			return fmt.Errorf("the image has %d bytes instead of %d: %w", len(content), size, restic.ErrDamaged)
		}
		_, failure := io.Copy(to, bytes.NewReader(content))
		return errors.Join(err, failure)
	})
}

// RestoreFiles implements target.Repository.
func (r *Repository) RestoreFiles(ctx context.Context, id string, m restic.Mount, _ restic.Progress) error {
	return orIncomplete(r.onDataset(ctx, "restore", m, func(dataset string) error { return r.writeFile(id, r.ZFS.Content(dataset)) }), r.Unwritable)
}

// Extract implements target.Repository.
func (r *Repository) Extract(ctx context.Context, id string, _ []string, dir string) error {
	return orIncomplete(r.command(ctx, "restore", func() error { return r.writeFile(id, dir) }), r.Unwritable)
}

// ExtractBytes implements target.Repository.
func (r *Repository) ExtractBytes(_ context.Context, id string, _ []string, _ string) (int64, error) {
	content, err := r.Read(id)
	return int64(len(content)), err
}

func (r *Repository) writeFile(id, dir string) error {
	content, err := r.Read(id)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, "data"), content, 0o644))
}

// Forget can be interrupted after each snapshot.
func (r *Repository) Forget(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return r.command(ctx, "forget", func() error {
		for _, id := range ids {
			r.locked(func() { delete(r.Stored, id) })
			if err := r.ZFS.checkFaults(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// Unlock implements target.Repository.
func (r *Repository) Unlock(ctx context.Context) error {
	return r.command(ctx, "unlock", func() error { return nil })
}

// Prune implements target.Repository.
func (r *Repository) Prune(ctx context.Context) error {
	return r.command(ctx, "prune", func() error { return nil })
}

// Check implements target.Repository.
func (r *Repository) Check(ctx context.Context, subset string) (d restic.Damage, err error) {
	err = r.command(ctx, "check", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.Subsets = append(r.Subsets, subset)
		for _, s := range r.Stored {
			if r.Lost[s.Content] || r.Rotten[s.Content] && (subset == "" || !r.Hidden[s.Content]) {
				d.Text, d.HasSkippedData = "a pack is bad", r.SkipsData
			}
		}
		return nil
	})
	return d, err
}

// Repair implements target.Repository.
func (r *Repository) Repair(ctx context.Context, _ restic.Damage) (damaged []string, err error) {
	err = r.command(ctx, "repair", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.Copy(r.Lost, r.Rotten)
		clear(r.Rotten)
		for id, s := range r.Stored {
			if r.Lost[s.Content] {
				damaged = append(damaged, id)
			}
		}
		return nil
	})
	return damaged, err
}

// Stall blocks the next command with a verb until resume is called. began reports whether it has started.
func (r *Repository) Stall(verb string) (began func() bool, resume func()) {
	var hasBegun atomic.Bool
	unblock := make(chan struct{})
	r.During(verb, func(ctx context.Context) error {
		hasBegun.Store(true)
		select {
		case <-unblock:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	return hasBegun.Load, func() { close(unblock) }
}
