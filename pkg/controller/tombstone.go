package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// tombstoneDir is the name of the dataset that contains a pool's tombstones. A tombstone is
// a deleted volume that cannot be destroyed yet, because it has snapshots or clones. The
// leading dot prevents collisions with volume names.
const tombstoneDir = ".tombstones"

// tombstonePrefix is the name prefix of a tombstone that stays directly below the parent
// dataset. A clone that shares the key of its origin needs such a tombstone, because ZFS
// refuses to move the clone into tombstoneDir (dsl_dir_rename_crypt_check).
const tombstonePrefix = ".tombstone."

// inheritsKey reports whether volumes with the given encryption root inherit their key from the
// pool. That is the case if root is the parent dataset or one of its ancestors.
func (l Layout) inheritsKey(root string) bool { return strings.HasPrefix(l.Parent+"/", root+"/") }

// canMove reports whether ZFS allows moving a volume into tombstoneDir.
func (l Layout) canMove(d zfs.Dataset) bool {
	root := d.EncryptionRoot()
	return root == "" || root == d.Name || l.inheritsKey(root)
}

// commonAncestor returns the nearest dataset that contains all of the given tombstones.
func (l Layout) commonAncestor(tombstones []string) string {
	for _, name := range tombstones {
		if strings.HasPrefix(name, l.dataset(tombstonePrefix)) {
			return l.Parent
		}
	}
	return l.dataset(tombstoneDir)
}

// tombstone returns the dataset name of a volume's tombstone. The uuid distinguishes deleted
// volumes that had the same name.
func (l Layout) tombstone(r *record) string {
	name := l.dataset(tombstoneDir) + "/" + r.id.Component
	if !l.canMove(r.dataset) {
		name = l.dataset(tombstonePrefix + r.id.Component)
	}
	if volume.ValidUUID(r.uuid) {
		name += "." + r.uuid
	}
	return name
}

// originalName removes the uuid suffix from the name of a tombstone. The result is the name
// that the volume had before it was deleted.
func originalName(name string) string {
	if i := strings.LastIndexByte(name, '.'); i >= 0 && volume.ValidUUID(name[i+1:]) {
		return name[:i]
	}
	return name
}

// key returns the volume's key in the index: its uuid or, if that is invalid, its dataset
// name.
func (r *record) key() string {
	if volume.ValidUUID(r.uuid) {
		return r.uuid
	}
	return r.dataset.Name
}

// moveToTombstones moves a deleted volume into tombstoneDir. It is used if the volume still
// has snapshots or clones. The volume's name can then be reused, and the ids of its
// snapshots remain valid.
func (s *Service) moveToTombstones(ctx context.Context, p *pool, r *record) error {
	if err := s.renewTakenUUID(ctx, p, r); err != nil {
		return err
	}
	from, to := r.dataset.Name, p.tombstone(r)
	if canmount, _ := r.dataset.Value("canmount"); canmount == "on" && !p.canMove(r.dataset) {
		// This tombstone still inherits a mount point, so `zfs mount -a` would mount it.
		if err := s.cfg.ZFS.Set(ctx, from, zfs.Setting{Name: "canmount", Value: "noauto"}); err != nil {
			return wrapZFSError(err, "delete volume %s", r.id)
		}
	}
	err := s.cfg.ZFS.Rename(ctx, from, to)
	if errors.Is(err, zfs.ErrNoParent) {
		if err := s.createContainer(ctx, p.dataset(tombstoneDir)); err != nil {
			return err
		}
		err = s.cfg.ZFS.Rename(ctx, from, to)
	}
	if err != nil && (errors.Is(err, zfs.ErrExists) || !s.datasetExists(ctx, to)) {
		if errors.Is(err, zfs.ErrNoSpace) {
			err = fmt.Errorf("%w: ZFS cannot rename datasets while the quota of %s or an ancestor is exceeded: raise the quota, or delete snapshots first", err, p.Parent)
		}
		return wrapZFSError(err, "move volume %s to the .tombstones dataset to preserve its snapshots or clones", r.id)
	}
	moved := *r
	moved.dataset.Name = to
	p.index.addTombstone(from, &moved)
	return nil
}

// renewTakenUUID gives a deleted volume a new UUID if a tombstone has the same one. That happens
// with a replica and its original. The UUID is part of a tombstone's name and its key in the index.
func (s *Service) renewTakenUUID(ctx context.Context, p *pool, r *record) error {
	if !volume.ValidUUID(r.uuid) || p.index.currentDataset(r.uuid, "") == "" {
		return nil
	}
	uuid := volume.NewUUID()
	if err := s.cfg.ZFS.Set(ctx, r.dataset.Name, uuidSetting(uuid)); err != nil {
		return wrapZFSError(err, "delete volume %s", r.id)
	}
	r.uuid = uuid
	return nil
}

// cleanupTimeout is the timeout for a check or rollback that follows a failed command. These
// steps need their own timeout, because the request's context might have expired.
const cleanupTimeout = 10 * time.Second

// datasetExists reports whether a dataset exists. It works even if ctx has expired, so
// callers can use it to find out whether a killed command took effect.
func (s *Service) datasetExists(ctx context.Context, dataset string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_, err := s.cfg.ZFS.Get(ctx, dataset)
	return err == nil
}

// createContainer creates an unmounted filesystem that only holds other datasets.
func (s *Service) createContainer(ctx context.Context, dataset string) error {
	spec := zfs.Spec{Name: dataset, Properties: []zfs.Setting{{Name: "mountpoint", Value: "none"}, {Name: "canmount", Value: "off"}}}
	if err := s.cfg.ZFS.Create(ctx, spec); err != nil && !errors.Is(err, zfs.ErrExists) {
		return wrapZFSError(err, "create %s", dataset)
	}
	return nil
}

// destroyUnusedTombstones destroys the tombstone with the given index key, provided that
// nothing depends on it. If that tombstone was a clone of another tombstone, the step is
// repeated for the origin.
//
// Datasets are never destroyed recursively. This protects snapshots that the index does not
// know, such as those of other tools. Failures are logged, and the next reconcile retries.
func (s *Service) destroyUnusedTombstones(ctx context.Context, p *pool, key string) {
	for key != "" {
		r, free := p.index.unusedTombstone(key)
		if !free {
			return
		}
		err := s.destroy(ctx, r)
		switch {
		case errors.Is(err, zfs.ErrDependents):
			return
		case err != nil && !errors.Is(err, zfs.ErrNotExist):
			s.log(r.id).WithError(err).WithField("dataset", r.dataset.Name).Warn("cannot destroy tombstone, will retry")
			return
		}
		key = p.index.removeTombstone(key)
	}
}
