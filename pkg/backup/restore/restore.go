// Package restore makes a new volume from a backup. It never changes an existing volume.
package restore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/backup/scratch"
	"github.com/tarn-csi/tarn/pkg/backup/target"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	SetAll(ctx context.Context, name string, settings []zfs.Setting) error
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
	// Cluster is the cluster that asks for a rebind. Other restores keep the cluster of the backup.
	Cluster string `json:"-"`
}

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
	if req.Name, req.Owner, err = identity(b, o.As); err != nil {
		return nil, false, err
	}
	switch v, err := h.load(ctx, req.ID()); {
	case fault.Kind(err) == fault.NotFound:
	case err != nil:
		return nil, false, err
	case record.ReadRestored(v.Dataset).Backup == b.ID(), o.Resumes && v.UUID == b.UUID:
		return v, false, nil
	default:
		return nil, false, fault.New(fault.Exists, "volume %s exists, and a restore never overwrites it: name another claim with --as", v.ID)
	}
	req.Policy = b.Policy
	req.Policy.Backup = t.Name // this host may have another name for the repository
	if err := h.addProperties(ctx, p, &req, b, o); err != nil {
		return nil, false, err
	}
	if err := h.fill(ctx, p, req, data{h.ZFS, t.Repository, b, progress}); err != nil {
		return nil, false, err
	}
	h.Pools.Log(req.ID()).WithField("backup", b.Time).WithField("target", t.Name).Info("restored volume")
	v, err = h.load(ctx, req.ID())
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

// identity returns the name and the claim of the new volume.
func identity(b catalog.Backup, as string) (string, volume.Owner, error) {
	if as == "" {
		return b.Name, b.Owner, nil
	}
	o := volume.Owner{Namespace: b.Owner.Namespace, Claim: as}
	if namespace, claim, ok := strings.Cut(as, "/"); ok {
		o.Namespace, o.Claim = namespace, cmp.Or(claim, b.Owner.Claim)
	}
	if !volume.ValidSubdomain(o.Namespace) || strings.Contains(o.Namespace, ".") || !volume.ValidSubdomain(o.Claim) {
		return "", o, fault.New(fault.Invalid, "--as is %q; it must be a valid NAMESPACE/CLAIM", volume.Printable(as))
	}
	sum := sha256.Sum256([]byte(b.ID() + " " + o.String()))
	o.Volume = fmt.Sprintf("restored-%x", sum[:8])
	return o.Volume, o, nil
}

func (h *Host) addProperties(ctx context.Context, p *pool.Pool, req *provision.FillRequest, b catalog.Backup, o Options) error {
	parent, err := op.Get(ctx, h.Pools.Read("restore", p.Name), func(ctx context.Context) (zfs.Dataset, error) { return h.ZFS.Get(ctx, p.Parent) })
	if err != nil {
		return pool.WrapParentError(p, err, "read pool %q", p.Name)
	}
	needsKey := req.Params.Encrypted || o.KMS != "" || b.Encrypted && parent.EncryptionRoot() == ""
	if req.Params.Encrypted = needsKey && !o.Plaintext; !req.Params.Encrypted {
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
	req.Restored = record.Restored{Backup: b.ID(), Predecessors: append([]string{b.UUID}, b.Predecessors...)}
	req.Tenure = record.Tenure{Cluster: cmp.Or(o.Cluster, b.Cluster), From: record.InBackup, Time: b.Time, IsWaiting: true}
	return nil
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
