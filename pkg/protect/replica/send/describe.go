package send

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// snapshotAll takes the snapshots of a round, and builds its manifest.
func (r *round) snapshotAll(ctx context.Context, parent zfs.Dataset) error {
	list, err := r.ZFS.Descendants(ctx, r.Parent)
	if err != nil {
		return err
	}
	before := r.volumesOf(manifest.NewTree(r.Parent, list))
	var datasets []zfs.Dataset
	for _, e := range before {
		datasets = append(datasets, e.Dataset)
	}
	unidentified := r.storeFilesystemIDs(ctx, before)
	r.manifest.Taken = time.Now().UTC()
	failures, err := r.TakeSnapshots(ctx, r.ZFS, r.Purpose, datasets, r.manifest.Round)
	if err != nil {
		return fmt.Errorf("cannot snapshot the volumes: %w", err)
	}
	if list, err = r.ZFS.Tree(ctx, r.Parent); err != nil {
		return err
	}
	all := manifest.NewTree(r.Parent, list)
	r.tree, r.manifest.Notes = r.volumesOf(all), manifest.NotesOf(parent, all.Incoming())
	uses, isOrigin := map[string]int{}, map[string]bool{}
	for _, e := range r.tree {
		uses[e.UUID()]++
		isOrigin[e.OriginGUID] = true
	}
	for _, e := range r.tree {
		v, hasSnapshot := r.describe(e, isOrigin)
		var err error
		switch failure := failures[e.Name+"@"+r.manifest.Round]; {
		case !volume.ValidUUID(v.UUID) || uses[v.UUID] > 1:
			err = errors.New("its UUID is damaged or not unique: see `tarn volumes`")
		case errors.Is(failure, zfs.ErrNoSpace):
			err = errors.New("the pool has no room for its snapshot: free up space")
		case !hasSnapshot:
			err = cmp.Or(failure, errChanged)
		case lacksFilesystemID(e):
			err = cmp.Or(unidentified[e.Name], errChanged)
		case v.Encryption != "":
			err = r.ZFS.CheckEncryptedStreams()
		}
		if err != nil {
			r.manifest.Skipped = append(r.manifest.Skipped, v.Problem(err))
		} else {
			r.manifest.Volumes = append(r.manifest.Volumes, v)
		}
	}
	// A listing can miss a volume that is being renamed. The copy must not take that for a deletion.
	for _, e := range before {
		if uses[e.UUID()] == 0 {
			r.manifest.Skipped = append(r.manifest.Skipped, manifest.Problem{UUID: e.UUID(), Name: e.Path, Text: errChanged.Error()})
		}
	}
	return nil
}

func (r *round) volumesOf(tree manifest.Tree) manifest.Tree {
	return slices.DeleteFunc(tree.Volumes(), func(e *manifest.Entry) bool { return r.Only != "" && e.Path != r.Only })
}

var errChanged = errors.New("it was created, changed or deleted at the start of the round")

// lacksFilesystemID reports whether nodes have file handles that a copy could not serve.
func lacksFilesystemID(e *manifest.Entry) bool {
	return e.Type() == zfs.Filesystem && record.HasPublications(e.Dataset) && record.FilesystemIDOf(e.Dataset) == ""
}

// storeFilesystemIDs returns its failures by dataset.
func (r *round) storeFilesystemIDs(ctx context.Context, volumes manifest.Tree) map[string]error {
	failures := map[string]error{}
	for _, e := range volumes {
		if lacksFilesystemID(e) {
			failures[e.Name] = r.StoreFilesystemID(ctx, e.Path)
		}
	}
	return failures
}

// describe returns false if the volume lacks the snapshot of the round.
func (r *round) describe(e *manifest.Entry, isOrigin map[string]bool) (manifest.Volume, bool) {
	v := manifest.Volume{
		UUID: e.UUID(), Name: e.Path, IsDisk: e.Type() == zfs.Volume, Encryption: e.Encryption(),
		Properties: manifest.PropertiesOf(e.Dataset), Origin: e.OriginGUID, KeyRoot: e.EncryptionRoot(),
	}
	var written int64
	followsBookmark := false
	for _, d := range e.Bases() {
		if !d.Snapshot() {
			// The volume needs a stream even if it is idle, so that both hosts share a snapshot again.
			v.Snapshots = append(v.Snapshots, manifest.Snapshot{GUID: manifest.GUID(d), Name: manifest.ShortName(d), WrittenBytes: written})
			written, followsBookmark = 1, true
			continue
		}
		if !followsBookmark { // ZFS would count from the previous snapshot, or else all data, for which the receiver may lack room
			written += d.Bytes("written")
		}
		followsBookmark = false
		deferred, _ := d.Value("defer_destroy")
		s := manifest.Snapshot{GUID: manifest.GUID(d), Name: manifest.ShortName(d), WrittenBytes: written, DataBytes: d.Bytes("referenced"), IsDeferred: deferred == "on"}
		s.IsRequired, s.IsOrigin = record.IsMarked(d) && !record.IsHiddenName(s.Name), isOrigin[s.GUID]
		s.IsScheduled = record.IsScheduled(s.Name)
		if s.IsKept() || s.IsRound() {
			s.Properties = manifest.PropertiesOf(d)
			v.Snapshots, written = append(v.Snapshots, s), 0
		}
		if s.Name == r.manifest.Round {
			return v, true
		}
	}
	return v, false
}
