// Package restore makes a new volume from a backup. It never changes the data of an existing volume.
package restore

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/scratch"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	SetAll(ctx context.Context, name string, settings []zfs.Setting) error
	Inherit(ctx context.Context, name, property string) error
	Effective(ctx context.Context, datasets, properties []string) (map[string]zfs.Dataset, error)
	SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error)
	Bookmark(ctx context.Context, snapshot, name string) error
	DestroyBookmark(ctx context.Context, dataset, name string) error
	Sync(ctx context.Context, dataset string) error
	OpenDevice(ctx context.Context, zvol string, flag int) (*os.File, error)
	MountAt(ctx context.Context, name, dir string) error
}

// Host holds the dependencies of all restores.
type Host struct {
	ZFS         ZFS
	Pools       *pool.Set
	Provisioner *provision.Provisioner
	Scratch     *scratch.Space
	// KMS lists the configured names.
	KMS []string
	// finishing is locked for a volume's ID from the end of its download until it has its bookmark. The volume
	// becomes visible in between, and Inspect would report it as written.
	finishing lock.Keyed
}

// Options lists how the new volume differs from the original.
type Options struct {
	// As is CLAIM, NAMESPACE/CLAIM or NAMESPACE/. Without it, the volume gets its former name and claim.
	As        string `json:"as,omitempty"`
	Pool      string `json:"pool,omitempty"`
	KMS       string `json:"kms,omitempty"`
	Plaintext bool   `json:"plaintext,omitempty"`
	// Resumes accepts a volume that still or again exists, instead of its own backup.
	Resumes bool `json:"-"`
	// KeepsWritten accepts an earlier restore of the same backup although it has been written since. It has no effect with As.
	KeepsWritten bool `json:"-"`
	// Earlier has the UUIDs of the volumes of each claim. A restored volume replaces them once it is used.
	Earlier map[string][]string `json:"-"`
	// Prepare returns what the new volume's choice will replace and continue once it is used. It can be nil.
	Prepare func(catalog.Backup, volume.Owner) record.Choice `json:"-"`
	// Plan makes Restore a dry run, which only checks the space and returns no new volume.
	Plan *room.Plan `json:"-"`
	// Check can refuse the parameters before any download. They include the key that a volume needs if it has inherited
	// its encryption, and its new parent has none. Check can be nil.
	Check func(class.Params) error `json:"-"`
	// Cluster is the cluster that requests a rebind. Other restores keep the cluster of the backup.
	Cluster string `json:"-"`
	// IsUnprotected keeps the volume from getting the target. Marks are further user properties, which it has from the start.
	IsUnprotected bool          `json:"-"`
	Marks         []zfs.Setting `json:"-"`
	// TypedAt is the text of --at, because an age such as 2d gives another time in each run. IsByName is false for a whole
	// namespace. Both only tell the records of different commands apart.
	TypedAt  string `json:"typedAt,omitempty"`
	IsByName bool   `json:"-"`
	// Attempts has the unfinished restores, for Begin and End.
	Attempts Attempts `json:"-"`
	// Salvage is nil unless the user accepts a volume without the data that the repository has lost.
	Salvage *Salvage `json:"-"`
}

// Salvage describes the restore of a damaged backup.
type Salvage struct {
	// Pieces comes from the last verification.
	Pieces restic.Pieces
	// Lost receives the names of the omitted files, or of the ranges of a disk that have zeros instead.
	Lost []string
}

// LostParts returns Lost, and accepts a nil receiver.
func (s *Salvage) LostParts() []string {
	if s == nil {
		return nil
	}
	return s.Lost
}

// ErrCanceled is the cause with which a user ends a restore for good.
var ErrCanceled = fault.New(fault.Aborted, "the restore was canceled: volumes that were already complete remain, and `tarn volumes` lists them")

// Restore returns the new volume. It is idempotent, so a restore of many volumes can resume: isNew is false if
// the volume already existed.
func (h *Host) Restore(ctx context.Context, t *target.Target, b catalog.Backup, o Options, progress restic.Progress) (v *record.Volume, isNew bool, err error) {
	p, err := h.poolFor(b, o)
	if err != nil {
		return nil, false, err
	}
	req := provision.FillRequest{Capabilities: b.Request.Capabilities, SizeBytes: max(b.SizeBytes, volume.MinBytes), ClaimedBytes: b.ClaimedBytes}
	if req.Params, err = class.FromCanonical(class.Merge(b.Request.Parameters, map[string]string{class.ParamPool: p.Name})); err != nil {
		return nil, false, err
	}
	parent, err := op.Get(ctx, h.Pools.Read("restore", p.Name), func(ctx context.Context) (zfs.Dataset, error) { return h.ZFS.Get(ctx, p.Parent) })
	if err != nil {
		return nil, false, pool.WrapParentError(p, err, "read pool %q", p.Name)
	}
	wouldLoseEncryption := b.Encrypted && parent.EncryptionRoot() == ""
	req.Params.Encrypted = req.Params.Encrypted || wouldLoseEncryption
	if o.Check != nil {
		if err := o.Check(req.Params); err != nil {
			return nil, false, err
		}
	}
	req.Params.Encrypted = (req.Params.Encrypted || o.KMS != "") && !o.Plaintext
	if v, err := h.identify(ctx, &req, b, o); v != nil || err != nil {
		return v, false, err
	}
	req.Policy = b.Policy
	if !o.IsUnprotected {
		req.Policy.Backup = t.Name // this host may have another name for the repository
	}
	if err := h.addProperties(parent, &req, b, o); err != nil {
		return nil, false, err
	}
	if o.Plan != nil {
		return nil, true, h.plan(ctx, p, req, b, o.Plan)
	}
	var unlock func()
	defer func() {
		if unlock != nil {
			unlock()
		}
	}()
	req.Write = func(ctx context.Context, dataset string) (isBlank bool, err error) {
		if isBlank, err = (data{h.ZFS, t.Repository, b, progress, o.Salvage}).writeTo(ctx, dataset); err == nil {
			unlock, err = h.finishing.Lock(ctx, req.ID().String())
		}
		return isBlank, err
	}
	if err := h.fill(ctx, p, req, b); err != nil {
		return nil, false, err
	}
	h.Pools.Log(req.ID()).WithField("backup", b.Time).WithField("target", t.Name).Info("restored volume")
	for _, part := range o.Salvage.LostParts() {
		h.Pools.Log(req.ID()).WithField("part", part).Warn("salvaged volume lacks data")
	}
	if v, err = h.load(ctx, req.ID()); err == nil {
		h.markUnwritten(ctx, p, v)
	}
	return v, true, err
}

func (h *Host) load(ctx context.Context, id volume.ID) (*record.Volume, error) {
	return op.Get(ctx, h.Pools.Read("restore", id.Pool), func(ctx context.Context) (*record.Volume, error) {
		_, v, err := h.Pools.Load(ctx, id, pool.AnyState)
		return v, err
	})
}

// poolFor does not guess another pool, because the original may still be in use on another host.
func (h *Host) poolFor(b catalog.Backup, o Options) (*pool.Pool, error) {
	former, _, _ := strings.Cut(b.Volume, "/")
	name := cmp.Or(o.Pool, former)
	if h.Pools.Find(name) == nil {
		return nil, fault.New(fault.Invalid, "this host has no pool %q: pass --to-pool with one of %s", volume.Printable(name), strings.Join(h.Pools.Names(), ", "))
	}
	return h.Pools.Usable(name)
}

func (h *Host) addProperties(parent zfs.Dataset, req *provision.FillRequest, b catalog.Backup, o Options) (err error) {
	if !req.Params.Encrypted {
		req.Params.Encryption = class.Encryption{}
	} else if req.Params.KMS, err = h.chooseKMS(o.KMS, req.Params.KMS); err != nil {
		return err
	}
	req.Properties = class.Merge(req.Params.ZFS, nil)
	for _, name := range catalog.Properties {
		inherited, _ := parent.Stored(name)
		if value, ok := b.Properties[name]; ok && (value != inherited || req.Properties[name] != "") {
			req.Properties[name] = value
		}
	}
	if inherited, _ := parent.Stored("sync"); inherited == "disabled" && req.Params.Kind() == volume.Disk && req.Properties["sync"] == "" {
		req.Properties["sync"] = "always" // the backup omits the value of a disk that was safe for any writer
	}
	for _, mark := range o.Marks {
		req.Properties[mark.Name] = mark.Value
	}
	req.Restored = record.Restored{Backup: b.ID(), Predecessors: append([]string{b.UUID}, b.Predecessors...), Use: record.Use{CopyOf: b.DataTime(), IsUnused: true}}
	if b.Use.IsUnused && len(b.Predecessors) > 0 {
		req.Restored.Original = cmp.Or(b.Use.Original, b.Predecessors[0])
	}
	req.Restored.TrialClaim, req.Restored.TrialOf = b.Use.TrialClaim, b.Use.TrialOf
	if o.As != "" {
		req.Restored.TrialClaim, req.Restored.TrialOf = req.Owner.String(), b.UUID
	}
	req.Restored.IsImported = b.Use.IsImported || !req.Owner.HasClaimOf(b.Owner)
	req.Restored = req.Restored.Replacing(o.Earlier[req.Owner.String()]...)
	if o.Prepare != nil {
		req.Choice = o.Prepare(b, req.Owner)
	}
	req.Choice.Source = b.Data
	req.Assignment = record.Assignment{Cluster: cmp.Or(o.Cluster, b.Cluster), From: record.InBackup, Time: b.Time, IsWaiting: true}
	if isCopyOfSalvage := b.Use.IsUnused && b.Use.IsSalvaged(); o.Salvage != nil || isCopyOfSalvage {
		markSalvaged(req)
	}
	return nil
}

// markSalvaged also removes the time of the assignment, which version 0.5.0 would take for a missing CopyOf.
func markSalvaged(req *provision.FillRequest) {
	req.Restored.SalvageOf = req.Restored.CopyOf
	req.Restored.CopyOf, req.Assignment.Time = time.Time{}, time.Time{}
}

func (h *Host) chooseKMS(wanted, former string) (string, error) {
	switch name := cmp.Or(wanted, former); {
	case slices.Contains(h.KMS, name):
		return name, nil
	case len(h.KMS) == 0:
		return "", fault.New(fault.Precondition, "the volume needs a key, but this host has no KMS: configure any KMS, or pass --plaintext")
	case len(h.KMS) == 1 && wanted == "":
		return h.KMS[0], nil
	}
	return "", fault.New(fault.Invalid, "the volume needs a key: pass --to-kms with one of %s", strings.Join(h.KMS, ", "))
}
