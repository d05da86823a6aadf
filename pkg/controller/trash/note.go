package trash

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// noteLifetime is how long a pool keeps the note of a volume that has replaced no other.
	noteLifetime = 90 * 24 * time.Hour
	// maxNotes limits the notes of each kind in a pool, because each search and each round reads them all.
	maxNotes = 500
)

// PrepareFor creates the dataset for the notes that a policy may need. A full pool could not create it.
func (b *Bin) PrepareFor(ctx context.Context, p *pool.Pool, policy class.Policy) error {
	if !policy.Rebind {
		return nil
	}
	return b.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir))
}

// ReadNotes returns the notes of the evicted or of the expired volumes by UUID. It returns nil if their dataset is missing.
func (b *Bin) ReadNotes(ctx context.Context, p *pool.Pool, kind record.Place) (map[string]record.Note, error) {
	d, err := b.cfg.ZFS.Lookup(ctx, p.Dataset(record.IncomingDir))
	if errors.Is(err, zfs.ErrNotExist) {
		return nil, nil
	}
	return record.ReadNotes(d, kind), pool.WrapParentError(p, err, "read the %s volumes of pool %q", kind, p.Name)
}

// note must succeed before a guarded volume leaves the trash for good. It also removes outdated notes.
func (b *Bin) note(ctx context.Context, p *pool.Pool, r *record.Volume, kind record.Place) error {
	if !r.IsGuarded() {
		return nil
	}
	event := map[record.Place]string{record.Evicted: "eviction", record.Expired: "expiry"}[kind]
	return pool.WrapError(b.writeNote(ctx, p, r, kind), "record the %s of volume %s for its next claim", event, r.ID)
}

func (b *Bin) writeNote(ctx context.Context, p *pool.Pool, r *record.Volume, kind record.Place) error {
	dataset, uuid, note := p.Dataset(record.IncomingDir), r.UUID, r.Note()
	if !volume.ValidUUID(uuid) {
		uuid = volume.NewUUID()
	}
	notes, err := b.ReadNotes(ctx, p, kind)
	if err == nil && notes == nil {
		err = b.pools.CreateContainer(ctx, dataset)
	}
	if err != nil {
		return err
	}
	s, err := note.Setting(kind, uuid)
	if err == nil {
		err = b.cfg.ZFS.Set(ctx, dataset, s)
	}
	if err != nil {
		return err
	}
	delete(notes, uuid)
	for _, old := range b.outdatedNotes(p, notes, kind, note) {
		if err := b.cfg.ZFS.Inherit(ctx, dataset, record.NoteProperty(kind, old)); err != nil {
			b.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot remove the outdated note of a deleted volume")
			break
		}
	}
	return nil
}

// outdatedNotes returns the UUIDs of the notes that can go now that latest is stored. A note with predecessors keeps them
// from passing as the claim's last volume. They can be on another host, so such a note goes only to keep the limit.
func (b *Bin) outdatedNotes(p *pool.Pool, notes map[string]record.Note, kind record.Place, latest record.Note) (outdated []string) {
	var spare []string
	for _, uuid := range slices.SortedFunc(maps.Keys(notes), func(x, y string) int { return notes[x].Ended.Compare(notes[y].Ended) }) {
		n := notes[uuid]
		isOld := time.Since(n.Ended) > noteLifetime
		isObsolete := isOld && len(n.Predecessors) == 0
		isCovered := kind == record.Expired && latest.Covers(uuid, n)
		switch {
		case isObsolete || isCovered:
			outdated = append(outdated, uuid)
		case isOld || kind == record.Expired:
			spare = append(spare, uuid)
		}
	}
	for _, uuid := range spare {
		if isWithinLimit := len(notes)-len(outdated) < maxNotes; isWithinLimit {
			break
		}
		n := notes[uuid]
		if isNeeded := len(n.Predecessors) > 0 && b.mayHaveVolumeOf(p, n.Owner); !isNeeded {
			outdated = append(outdated, uuid)
		}
	}
	return outdated
}

// mayHaveVolumeOf reports whether p or another served pool has a dataset of a claim. Only the daemon has an index.
func (b *Bin) mayHaveVolumeOf(p *pool.Pool, o volume.Owner) bool {
	return slices.ContainsFunc(b.pools.All(), func(other *pool.Pool) bool {
		found, err := other.Index.DatasetsOf(other.Name, o)
		isUnknown := err != nil && other == p
		return len(found) > 0 || isUnknown
	})
}
