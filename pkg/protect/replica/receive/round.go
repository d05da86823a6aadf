package receive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// Round is a round between Prepare and Commit.
type Round struct {
	Copy
	Manifest manifest.Manifest
	Plan     manifest.Plan
	// Findings describes the copy after Commit.
	Findings Findings
	// IsRestore is true for a round of PrepareRestore.
	IsRestore bool

	// wanted holds the volumes of the manifest by UUID.
	wanted map[string]manifest.Volume
	// availableBytes is the free space at the start of the round, less the planned replacements.
	availableBytes int64
	// restarts has the UUIDs of the volumes that start again with a full stream. Only Prepare uses it.
	restarts    map[string]bool
	hasSplitKey map[string]bool
	// hasOtherBlocks has the UUIDs of the volumes that an incremental stream could corrupt.
	hasOtherBlocks map[string]bool
	// before is the listing from which the streams were planned.
	before listing

	// reserving is held from the admission of a reservation until ZFS has it.
	reserving sync.Mutex

	mu sync.Mutex
	// pending holds the streams that have yet to arrive, by UUID.
	pending  map[string][]stream
	problems []manifest.Problem
	// refusals has the error of the first pending stream, by UUID.
	refusals map[string]error
}

// stream is a planned transfer with its destination.
type stream struct {
	zfs.ReceiveSpec
	isResumed, isIncremental bool
	// bytes estimates the space that the stream takes. It is zero for a resumed stream.
	bytes int64
	// keyedDataset is an existing dataset that has the key of the destination, or "".
	keyedDataset string
}

func (s stream) dataset() string {
	name, _, _ := zfs.CutSnapshot(s.Snapshot)
	return name
}

func (c Copy) newRound(parent zfs.Dataset, m manifest.Manifest) *Round {
	r := &Round{
		Copy: c, Manifest: m, availableBytes: parent.Bytes("available"),
		wanted: map[string]manifest.Volume{}, pending: map[string][]stream{}, refusals: map[string]error{},
		restarts: map[string]bool{}, hasSplitKey: map[string]bool{}, hasOtherBlocks: map[string]bool{},
	}
	for _, v := range m.Volumes {
		_, isMismatched := c.Memory.mismatched.LoadAndDelete(v.UUID)
		r.wanted[v.UUID], r.restarts[v.UUID] = v, isMismatched || v.Name == m.Resend
		r.fail(v, c.CheckEncryption(parent, v.Encryption))
	}
	return r
}

// Prepare begins a round. The manifest must be valid.
func (c Copy) Prepare(ctx context.Context, parent zfs.Dataset, m manifest.Manifest) (*Round, error) {
	r := c.newRound(parent, m)
	l, err := c.apply(ctx, c.createContainers, c.removeScratch, c.finishPartials, c.clearMountpoints, r.findSplitKeys, r.findMixedRecords(parent),
		r.abortStale, r.shortenPartials, r.markVanished, r.removeUnwanted, r.renameVolumes, r.rewind)
	if err != nil {
		return nil, err
	}
	r.fail(manifest.Volume{Name: c.Parent}, errors.Join(c.setNotes(ctx, l.Incoming(), m.Notes), c.setParent(ctx, parent, m)))
	return r, r.plan(ctx, l)
}

// CheckEncryption returns an error if the copy cannot receive a volume safely.
func (c Copy) CheckEncryption(parent zfs.Dataset, e manifest.Encryption) error {
	switch {
	case e == manifest.ParentKey && parent.EncryptionRoot() == "":
		return fmt.Errorf("it inherits its encryption, but %s is not encrypted: put the copy below an encrypted dataset", c.Parent)
	case e != "" || parent.EncryptionRoot() != "":
		return c.ZFS.CheckEncryptedStreams()
	}
	return nil
}

// fail records a problem of a volume, unless err is nil. The round then skips that volume.
func (r *Round) fail(v manifest.Volume, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.problems = append(r.problems, v.Problem(err))
	}
}

// intact returns the volumes that have neither a problem nor a pending stream.
func (r *Round) intact() []manifest.Volume {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed := map[string]bool{}
	for _, p := range r.problems {
		failed[p.UUID] = true
	}
	return slices.DeleteFunc(slices.Clone(r.Manifest.Volumes), func(v manifest.Volume) bool { return failed[v.UUID] || len(r.pending[v.UUID]) > 0 })
}

// eachIntact is a step that changes the intact volumes, and records their failures.
func (r *Round) eachIntact(ctx context.Context, change func(manifest.Volume) (changed bool, err error)) (bool, error) {
	var hasChanged atomic.Bool
	err := forEach(r.intact(), func(v manifest.Volume) error {
		changed, err := change(v)
		r.fail(v, err)
		if changed {
			hasChanged.Store(true)
		}
		return ctx.Err()
	})
	return hasChanged.Load(), err
}

// Commit completes the volumes whose streams have all arrived, and reads them back.
func (r *Round) Commit(ctx context.Context) (manifest.Outcome, error) {
	l, err := r.apply(ctx, r.explainRefusals, r.completePartials, r.finishPartials, r.removeUnwanted, r.updateVolumes)
	if err != nil {
		return manifest.Outcome{}, err
	}
	r.Findings = r.Examine(l.Tree)
	newest := map[string]string{}
	for _, v := range r.intact() {
		if guid, err := readBack(v, l.volumes[v.UUID]); err != nil {
			r.fail(v, err)
		} else {
			newest[v.UUID] = guid
		}
	}
	return manifest.Outcome{Newest: newest, Problems: r.problems, Concerns: append(r.Findings.Concerns(), r.keyConcerns(ctx, l)...)}, nil
}

// IsComplete reports whether the round has given the copy the state of every volume.
func (r *Round) IsComplete(o manifest.Outcome) bool {
	return len(r.Manifest.Skipped)+len(o.Problems) == 0 && len(o.Newest) == len(r.Manifest.Volumes)
}

// readBack returns the GUID of the snapshot that a volume equals, or an error if it differs from the manifest.
func readBack(v manifest.Volume, e *manifest.Entry) (string, error) {
	if e == nil || e.Path != v.Name {
		return "", errors.New("another dataset of the copy has its name")
	}
	if isDamaged(e) {
		return "", errors.New("its copy is damaged")
	}
	base := commonBase(v, e.Snapshots)
	if !v.IsCurrentAt(base) || hasChangedSince(e, base) {
		return "", errors.New("the copy has other data")
	}
	if !hasProperties(e.Dataset, propertiesFor(v, e.Dataset)) {
		return "", errors.New("ZFS has not stored its properties")
	}
	for _, s := range v.Snapshots {
		if s.IsRequired && manifest.ShortName(e.Snapshots[e.Index(s.GUID)]) != s.Name {
			return "", fmt.Errorf("its snapshot %s has another name", s.Name)
		}
	}
	return base, nil
}
