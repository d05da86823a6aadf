// Package target keeps the receipts in one restic repository, and removes and verifies its backups.
// It needs no pool, and stores nothing outside the repository.
package target

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// Repository is implemented by restic.Repository, which documents the methods.
type Repository interface {
	Init(ctx context.Context) error
	Snapshots(ctx context.Context, tag string) ([]restic.Snapshot, error)
	SaveFiles(ctx context.Context, m restic.Mount, parent restic.Parent, tags []string, p restic.Progress) (restic.Saved, error)
	SaveImage(ctx context.Context, device *os.File, size int64, tags []string, p restic.Progress) (restic.Saved, error)
	SaveImageFrom(ctx context.Context, disk io.ReaderAt, size int64, tags []string, p restic.Progress) (restic.Saved, error)
	CheckFUSE(ctx context.Context) error
	SaveSegments(ctx context.Context, device gaps.Disk, l segment.Layout, parent string, tags []string, p restic.Progress) (restic.Saved, error)
	ListSegments(ctx context.Context, from segment.Stored) (segment.Layout, error)
	ModifiedSegments(ctx context.Context, before, after string) (map[int64]bool, error)
	ReadSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) error
	SaveBytes(ctx context.Context, name string, content []byte, tags []string) (string, error)
	ReadBytes(ctx context.Context, s restic.Snapshot, name string) ([]byte, error)
	ReadImage(ctx context.Context, id string, size int64, to io.Writer) error
	RestoreFiles(ctx context.Context, id string, m restic.Mount, p restic.Progress) error
	Extract(ctx context.Context, id string, paths []string, dir string) error
	ExtractBytes(ctx context.Context, id string, paths []string, dir string) (int64, error)
	ListFiles(ctx context.Context, id, top string, recursive bool, visit func(*tar.Header) error) error
	ReadFiles(ctx context.Context, id, top string, visit func(*tar.Header, io.Reader) error) error
	SalvageFiles(ctx context.Context, id string, recorded restic.Pieces, m restic.Mount, p restic.Progress) (lost []string, _ error)
	SalvageImage(ctx context.Context, id string, size int64, recorded restic.Pieces, to io.Writer) (gaps.List, error)
	SalvageSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) (gaps.List, error)
	PiecesIn(ctx context.Context, d restic.Damage) (restic.Pieces, error)
	Forget(ctx context.Context, ids []string) error
	Unlock(ctx context.Context) error
	Prune(ctx context.Context) error
	Check(ctx context.Context, subset string) (restic.Damage, error)
	Repair(ctx context.Context, d restic.Damage) ([]string, error)
}

// Target is a configured repository.
type Target struct {
	Name       string
	Repository Repository
	AppendOnly bool
	// Installation is stored with each backup. It can be empty.
	Installation string
	// UsesSegments is false if new backups of disks are images.
	UsesSegments bool

	mu sync.Mutex
	// receipts caches the receipts by ID, because reading one can take a restic process. Their content never changes.
	receipts map[string]catalog.Receipt
	damage   string
	// revision counts the changes of receipts. It is zero before the first Load.
	revision int
	// void has the IDs of the notices that existed when the target was last full.
	void atomic.Pointer[[]string]
}

// Load lists the repository, and reads the receipts that are new to this process.
func (t *Target) Load(ctx context.Context) (*catalog.Catalog, error) {
	c, err := t.list(ctx)
	if err == nil && c.Damage() != "" && c.Damage() != t.Damage() {
		c, err = t.list(ctx) // a concurrent change or a failed request can look like damage
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read backup target %s: %w", t.Name, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.receipts, t.damage, t.revision = maps.Clone(c.Receipts), c.Damage(), t.revision+1
	return c, nil
}

// Revision changes whenever the result of Cached may have changed.
func (t *Target) Revision() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.revision
}

// Cached returns a catalog of the known receipts with its Revision, or nil before the first Load. It starts no process, so
// it has no data, and all its backups count as damaged.
func (t *Target) Cached() (*catalog.Catalog, int) {
	t.mu.Lock()
	receipts, revision := maps.Clone(t.receipts), t.revision
	t.mu.Unlock()
	if revision == 0 {
		return nil, 0
	}
	return catalog.New(catalog.Contents{Installation: t.Installation, Receipts: receipts}), revision
}

func (t *Target) list(ctx context.Context) (*catalog.Catalog, error) {
	list, err := t.Repository.Snapshots(ctx, catalog.Tag)
	if err != nil {
		return nil, err
	}
	found := catalog.Contents{Installation: t.Installation, Data: map[string][]string{}, Receipts: map[string]catalog.Receipt{}, Unreadable: map[string]error{}}
	for _, s := range list {
		if slices.Contains(s.Tags, catalog.DataTag) {
			found.Data[s.ID] = s.Tags
		}
		if !slices.Contains(s.Tags, catalog.ReceiptTag) && !s.IsCorrupt {
			continue
		}
		switch r, err := t.read(ctx, s); {
		case err == nil:
			found.Receipts[s.ID] = r
		case ctx.Err() != nil || errors.Is(err, restic.ErrStalled):
			return nil, err
		default:
			found.Unreadable[s.ID] = err
		}
	}
	return catalog.New(found), nil
}

// Damage returns catalog.Catalog.Damage as of the last Load.
func (t *Target) Damage() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.damage
}

// Incomplete names the missing files of each volume whose newest known backup lacks some, by the volume's UUID.
func (t *Target) Incomplete() map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return catalog.Incomplete(t.receipts)
}

// Unreadable returns catalog.UnreadableDisks for the known receipts.
func (t *Target) Unreadable() map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return catalog.UnreadableDisks(t.receipts)
}

// Mismatch returns catalog.RecentMismatch for the known receipts.
func (t *Target) Mismatch(now time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return catalog.RecentMismatch(t.receipts, t.Installation, now)
}

func (t *Target) read(ctx context.Context, s restic.Snapshot) (catalog.Receipt, error) {
	t.mu.Lock()
	r, isCached := t.receipts[s.ID]
	t.mu.Unlock()
	if isCached {
		return r, nil
	}
	content, err := t.Repository.ReadBytes(ctx, s, catalog.ReceiptName)
	if err != nil {
		return r, err
	}
	return t.remember(s.ID, content)
}

// Save adds a receipt.
func (t *Target) Save(ctx context.Context, r catalog.Receipt) error {
	_, err := t.save(ctx, r)
	return err
}

func (t *Target) save(ctx context.Context, r catalog.Receipt) (id string, err error) {
	content, err := r.Encode()
	if err == nil {
		id, err = t.Repository.SaveBytes(ctx, catalog.ReceiptName, content, []string{catalog.Tag, catalog.ReceiptTag})
	}
	if err == nil {
		_, err = t.remember(id, content)
	}
	if err != nil {
		return "", fmt.Errorf("cannot save a receipt in backup target %s: %w", t.Name, err)
	}
	return id, nil
}

func (t *Target) remember(id string, content []byte) (catalog.Receipt, error) {
	r, err := catalog.Decode(content)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.receipts == nil {
		t.receipts = map[string]catalog.Receipt{}
	}
	if err == nil {
		t.receipts[id] = r
	}
	if t.revision > 0 {
		t.revision++
	}
	return r, err
}
