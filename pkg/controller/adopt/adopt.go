package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Request describes an existing dataset to convert into a volume.
type Request struct {
	Dataset string
	// Protocol is optional for the replica of a volume.
	Protocol string
	// Name is the volume name; see defaultName.
	Name string
	// Pool is the configured pool that receives the volume. It is required if several configured
	// pools are in the dataset's zpool. It can be omitted if the dataset is already a direct
	// child of a pool's parent dataset.
	Pool string
	// FSType is the filesystem on a zvol, and is detected if empty. Block requests a raw block
	// volume, regardless of the zvol's content.
	FSType string
	Block  bool
	// SizeBytes is the refquota to set on a filesystem. The default is the current refquota.
	// Without a refquota, the default is the sum of used and available space. The size of a zvol
	// is never changed.
	SizeBytes int64
	// As is the claim to record. The default is the claim of a replica.
	As volume.Owner
	// DryRun only checks the dataset, and returns the future volume. It loads no key.
	DryRun bool
	// Import is nil unless the dataset comes from another CSI driver. It replaces Protocol and Pool.
	Import *Import
	// Warn receives the warnings of a successful adoption. It can be nil.
	Warn func(string)
}

// Devices inspects the zvol devices of this host.
type Devices interface {
	// Users returns a description of everything that has opened a zvol exclusively.
	Users(ctx context.Context, dataset string) ([]string, error)
	// Filesystem inspects the content of a zvol. fsType is the filesystem type, or "" if no
	// filesystem is recognized. The second result describes the content for use in messages.
	Filesystem(ctx context.Context, dataset string) (fsType, what string, err error)
}

// Adopt converts an existing filesystem or zvol into a volume without changing its data. The
// replica of a volume keeps its parameters, its policy and its claim, and gets a new UUID.
//
// Adopt locks no volume, because the dataset only becomes a volume in the final step, which is
// atomic. The final step moves the dataset below the pool's parent dataset. If the dataset is
// already there, the final step sets the name property instead. An interrupted call has only set
// harmless properties and can be retried. An encrypted clone becomes a volume through the first
// step of a cloneMove.
//
// Adopt returns fault.NotFound if the dataset does not exist, fault.Exists if the name is
// taken, and fault.Precondition if the dataset is in use or unsuitable.
func (ad *Adopter) Adopt(ctx context.Context, r Request) (volume.Volume, error) {
	var err error
	if r.Dataset, err = ad.datasetName(ctx, r.Dataset); err != nil {
		return volume.Volume{}, err
	}
	a := adoption{ad: ad, request: r}
	if r.Import != nil {
		if err := a.readClass(ctx); err != nil {
			return volume.Volume{}, err
		}
	}
	if r.Protocol != "" {
		if err := a.checkProtocol(); err != nil {
			return volume.Volume{}, err
		}
	}
	if err := a.choosePool(); err != nil {
		return volume.Volume{}, err
	}
	v, err := op.Get(ctx, ad.pools.Read("adopt", a.p.Name), a.run)
	if err != nil {
		return volume.Volume{}, err
	}
	if r.Warn != nil {
		for _, warning := range a.warnings {
			r.Warn(warning)
		}
	}
	return v, nil
}

// adoption contains the state of one call to Adopt.
type adoption struct {
	ad      *Adopter
	request Request
	p       *pool.Pool
	id      volume.ID
	// name is the volume's name, and to is the dataset's name after the adoption.
	name, to string
	dataset  zfs.Dataset
	// encryption and keySettings are set if the dataset has a wrapped key.
	encryption  class.Encryption
	keySettings []zfs.Setting
	// former is nil unless the dataset was a volume, here or on another host.
	former *record.Former
	// class is nil except in an import.
	class *class.Variant
	// planned is the volume that the planned properties describe.
	planned  volume.Volume
	warnings []string
}

func (a *adoption) warn(format string, args ...any) {
	a.warnings = append(a.warnings, fmt.Sprintf(format, args...))
}

func (a *adoption) checkProtocol() error {
	switch protocol := a.request.Protocol; {
	case protocol == "":
		return fault.New(fault.Invalid, "--protocol is missing: nfs for a filesystem, iscsi or nvme for a zvol")
	case a.ad.cfg.Exporters[protocol] == nil:
		return fault.New(fault.Invalid, "protocol %q is not available: this driver serves %s", volume.Printable(protocol), strings.Join(a.ad.publisher.Protocols(), ", "))
	}
	return nil
}

// choosePool selects the configured pool for the new volume. The pool must be in the same
// zpool as the adopted dataset, because ZFS cannot move a dataset to another zpool.
func (a *adoption) choosePool() error {
	whole := a.request.Dataset
	zpool, _, below := strings.Cut(whole, "/")
	if !below || strings.Contains(whole, "@") {
		return fault.New(fault.Invalid, "%q cannot become a volume: specify a filesystem or zvol, such as tank/data", volume.Printable(whole))
	}
	if a.request.Pool != "" && a.ad.pools.Find(a.request.Pool) == nil {
		return fault.New(fault.Invalid, "no pool %q is configured; the pools are %s", volume.Printable(a.request.Pool), strings.Join(a.ad.pools.Names(), ", "))
	}
	var candidates []string
	for _, p := range a.ad.pools.All() {
		if strings.HasPrefix(p.Parent+"/", whole+"/") {
			return fault.New(fault.Precondition, "%s cannot be adopted: it is or contains the parent dataset of pool %q", whole, p.Name)
		}
		at, _, _ := strings.Cut(p.Parent, "/")
		isOtherRequested := a.request.Pool != "" && a.request.Pool != p.Name
		if at != zpool || isOtherRequested {
			continue
		}
		if whole[:strings.LastIndexByte(whole, '/')] == p.Parent {
			a.p = p
		}
		candidates = append(candidates, p.Name)
	}
	switch {
	case a.p != nil:
	case len(candidates) == 1:
		a.p = a.ad.pools.Find(candidates[0])
	case len(candidates) == 0 && a.class != nil:
		return fault.New(fault.Precondition, "%s is in another ZFS pool than the volumes of this class: give Tarn a pool in %s, or copy the claim", whole, zpool)
	case len(candidates) == 0:
		return fault.New(fault.Precondition, "%s cannot be adopted: this driver has no parent dataset in zpool %s; check the dataset name, or copy the dataset to a configured pool with `zfs send` and `zfs receive` first", whole, zpool)
	case a.class != nil:
		return fault.New(fault.Invalid, "%s could move into pool %s: use a class with the parameter pool", whole, strings.Join(candidates, " or "))
	default:
		return fault.New(fault.Invalid, "%s could be adopted into pool %s: choose with --pool-name", whole, strings.Join(candidates, " or "))
	}
	return nil
}

// completeRequest fills in the name and the protocol from the dataset.
func (a *adoption) completeRequest() error {
	if a.class == nil { // an import ignores the properties of its earlier attempt
		a.former = record.ReadFormer(a.dataset)
	}
	if a.former != nil && a.request.Protocol == "" {
		a.request.Protocol = a.former.Params.Protocol
	}
	a.name = cmp.Or(a.request.Name, defaultName(a.dataset.Name, a.former))
	a.id = volume.ID{Pool: a.p.Name, Component: volume.NameComponent(a.name)}
	a.to = a.p.Dataset(a.id.Component)
	return a.checkProtocol()
}

// isInPlace reports whether the dataset already has its final name.
func (a *adoption) isInPlace() bool { return a.request.Dataset == a.to }

func (a *adoption) run(ctx context.Context) (volume.Volume, error) {
	if err := a.p.LoadParentMountpoint(ctx); err != nil {
		return volume.Volume{}, err
	}
	if err := a.readDataset(ctx); err != nil {
		return volume.Volume{}, err
	}
	if err := a.completeRequest(); err != nil {
		return volume.Volume{}, err
	}
	if err := a.checkLocation(ctx); err != nil {
		return volume.Volume{}, err
	}
	a.warnAboutACLs()
	if a.request.DryRun {
		err := a.makeVolume(ctx, volume.NewUUID())
		return a.planned, err
	}
	return a.complete(ctx)
}

func (a *adoption) complete(ctx context.Context) (volume.Volume, error) {
	uuid, err := a.findInterruptedMove(ctx)
	if err == nil && uuid == "" {
		uuid = volume.NewUUID()
		err = a.makeVolume(ctx, uuid)
	}
	if err != nil {
		return volume.Volume{}, err
	}
	if a.needsCloneMove() {
		err := a.cloneMove().finish(ctx, func(old zfs.Dataset) error {
			return a.ad.destroyer.Destroy(ctx, &record.Volume{ID: a.id, Dataset: old})
		})
		if errors.Is(err, errChangedDuringMove) {
			a.warn("%s was kept, because %v", a.dataset.Name, err)
		} else if err != nil {
			return volume.Volume{}, fmt.Errorf("volume %s is usable, but %s was not removed: %w; repeat the command", a.id, a.dataset.Name, err)
		}
	}
	r, err := a.readBack(ctx, uuid)
	if err != nil {
		return volume.Volume{}, err
	}
	if a.former != nil {
		a.tidyReplica(ctx, r)
	}
	a.warnAboutOrigin(r)
	return r.Describe(), nil
}

// makeVolume checks the dataset and turns it into a volume with the given UUID.
func (a *adoption) makeVolume(ctx context.Context, uuid string) error {
	if err := a.checkDataset(ctx); err != nil {
		return err
	}
	plan := a.planFilesystem
	if a.dataset.Type() == zfs.Volume {
		plan = a.planZvol
	}
	marks, native, err := plan(ctx, uuid)
	if err != nil || a.request.DryRun {
		return err
	}
	if a.encryption.Encrypted && a.dataset.Type() == zfs.Filesystem {
		if err := a.ad.cfg.Host.FinishAccounting(ctx, a.dataset.Name); err != nil {
			return pool.WrapError(err, "prepare %s for its first mount", a.dataset.Name)
		}
	}
	if a.needsCloneMove() {
		return pool.WrapError(a.cloneMove().begin(ctx, a.dataset, slices.Concat(native, marks)), "adopt %s as volume %s", a.dataset.Name, a.id)
	}
	return a.convert(ctx, marks, native)
}

// needsCloneMove reports whether the dataset is a clone that has the key of its origin and must
// change its parent.
func (a *adoption) needsCloneMove() bool {
	d := a.dataset
	return path.Dir(d.Name) != a.p.Parent && !a.p.CanMove(d) && !strings.HasPrefix(d.Name, d.EncryptionRoot()+"/")
}

func (a *adoption) cloneMove() cloneMove {
	return cloneMove{a.ad.cfg.ZFS, a.ad.guard, a.dataset.Name, a.to}
}

// findInterruptedMove returns the UUID of the volume that an earlier call has created with a
// cloneMove, or "". It removes a clone that lost its properties in a power loss.
func (a *adoption) findInterruptedMove(ctx context.Context) (string, error) {
	if !a.needsCloneMove() {
		return "", nil
	}
	d, err := a.ad.cfg.ZFS.Get(ctx, a.to)
	if errors.Is(err, zfs.ErrNotExist) {
		return "", nil
	}
	if err != nil || !a.cloneMove().isUnfinished(a.dataset, d) {
		return "", pool.WrapError(err, "read %s", a.to)
	}
	if d.HasNoUserProperties() && d.Bytes("usedbydataset") < zfs.UnwrittenCloneBytes {
		return "", pool.WrapError(a.ad.destroyer.Destroy(ctx, &record.Volume{ID: a.id, Dataset: d}), "replace the unfinished clone %s", d.Name)
	}
	return record.UUIDOf(d), nil
}

func (a *adoption) readDataset(ctx context.Context) error {
	d, err := a.ad.cfg.ZFS.Get(ctx, a.request.Dataset)
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
		return fault.New(fault.NotFound, "dataset %s does not exist; if it was adopted before, `tarn volumes` shows it", volume.Printable(a.request.Dataset))
	}
	a.dataset = d
	return pool.WrapError(err, "read %s", a.request.Dataset)
}
