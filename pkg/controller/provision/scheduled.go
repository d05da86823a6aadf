package provision

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CloneRequest holds the arguments of CloneScheduled.
type CloneRequest struct {
	// Volume is any name of a volume, and Snapshot is the short or full name of one of its scheduled snapshots,
	// or of the safety snapshot of its import.
	Volume   string `json:"volume"`
	Snapshot string `json:"snapshot"`
	// As is the new claim, as CLAIM, NAMESPACE/CLAIM or NAMESPACE/. It can be empty.
	As   string `json:"as,omitempty"`
	Full bool   `json:"full,omitempty"`
}

// Cloned is the result of CloneScheduled.
type Cloned struct {
	Volume record.Recoverable `json:"volume"`
	// Existed is true if an earlier call has created the volume, whose data may have changed since.
	Existed bool `json:"existed,omitempty"`
}

// CloneScheduled creates a volume from a scheduled snapshot, or from the safety snapshot of an import. The
// volume has the current size and parameters of its source, but no policy. A retry returns the same volume.
func (pr *Provisioner) CloneScheduled(ctx context.Context, req CloneRequest) (Cloned, error) {
	source, err := pr.findVolume(ctx, req.Volume)
	if err != nil {
		return Cloned{}, err
	}
	create, err := req.createRequest(source)
	if err != nil {
		return Cloned{}, err
	}
	id := volume.ID{Pool: source.ID.Pool, Component: create.Name}.String()
	_, missing := pr.findVolume(ctx, id)
	if _, err := pr.Create(ctx, create); err != nil {
		return Cloned{}, err
	}
	r, err := pr.findVolume(ctx, id)
	if err != nil {
		return Cloned{}, err
	}
	v, why := r.Recoverable()
	if why != "" {
		return Cloned{}, fault.New(fault.Precondition, "cannot describe volume %s: %s", id, why)
	}
	return Cloned{v, missing == nil}, nil
}

// snapshotOf returns the short name of the requested snapshot, and the part that it has in the name of a clone.
func (req CloneRequest) snapshotOf(source *record.Volume) (name string, key any, _ error) {
	name = strings.TrimSpace(req.Snapshot)
	of, short, isFull := zfs.CutSnapshot(name)
	if isFull {
		name = short
	}
	isOfSource := !isFull || slices.Contains([]string{"", source.ID.String(), source.Dataset.Name}, of)
	switch at, isScheduled := record.ScheduledTime(name); {
	case isOfSource && isScheduled:
		return record.ScheduledName(at), at.Unix(), nil
	case isOfSource && name == record.ImportSnapshot:
		return name, name, nil
	}
	return "", nil, fault.New(fault.Invalid, "%q is not a scheduled snapshot of this volume, or its snapshot %s: use such a snapshot from `tarn snapshots %s`",
		volume.Printable(req.Snapshot), record.ImportSnapshot, source.ID)
}

// needsCopy reports whether a snapshot is copied even without --full. A linked clone of the safety snapshot would block
// the undo of the import, and outlast its finish. A copy would lose a key that the administrator manages, though.
func needsCopy(source *record.Volume, snapshot string) bool {
	hasAdminKey := source.Dataset.EncryptionRoot() == source.Dataset.Name && !source.Params.Encrypted
	return snapshot == record.ImportSnapshot && !hasAdminKey
}

func (req CloneRequest) createRequest(source *record.Volume) (CreateRequest, error) {
	snapshot, key, err := req.snapshotOf(source)
	if err != nil {
		return CreateRequest{}, err
	}
	req.Full = req.Full || needsCopy(source, snapshot)
	like, why := source.Recoverable()
	if why != "" {
		return CreateRequest{}, fault.New(fault.Precondition, "cannot clone volume %s: %s", source.ID, why)
	}
	owner, err := req.owner(like.Owner)
	if err != nil {
		return CreateRequest{}, err
	}
	sum := sha256.Sum256(fmt.Append(nil, source.UUID, key, owner, req.Full))
	owner.Volume = fmt.Sprintf("clone-%x", sum[:12])
	params := source.Params
	params.Pool, params.Full = source.ID.Pool, req.Full
	params.Encryption = class.Encryption{} // the default is the source's current KMS
	params.ZFS = class.Merge(accessProperties(source), params.ZFS)
	return CreateRequest{
		Name: owner.Volume, Size: volume.Range{RequiredBytes: source.ClaimedBytes()}, Capabilities: like.Capabilities,
		Parameters: class.Merge(params.Canonical(), record.OwnerParameters(owner)), Mutable: mutableOf(source),
		Source: volume.Source{VolumeID: source.ID.String()}, scheduled: snapshot,
	}, nil
}

// owner returns the claim of the new volume.
func (req CloneRequest) owner(source volume.Owner) (volume.Owner, error) {
	namespace, claim, hasNamespace := strings.Cut(strings.TrimSpace(req.As), "/")
	if !hasNamespace {
		namespace, claim = cmp.Or(source.Namespace, "default"), cmp.Or(namespace, strings.TrimPrefix(source.Claim+"-restored", "-"))
	}
	o := volume.Owner{Namespace: namespace, Claim: cmp.Or(claim, source.Claim)}
	if !volume.ValidSubdomain(o.Claim) || !volume.ValidSubdomain(namespace) || strings.Contains(namespace, ".") {
		return o, fault.New(fault.Invalid, "%q is not a valid claim: pass --as with CLAIM or NAMESPACE/CLAIM", volume.Printable(namespace+"/"+o.Claim))
	}
	return o, nil
}

// accessProperties returns the properties without which the ACLs of a volume's files would not apply. An adopted volume
// has them on its dataset, but not among its parameters.
func accessProperties(r *record.Volume) map[string]string {
	own := map[string]string{}
	for _, name := range []string{"acltype", "xattr"} {
		if value, isSet := r.Dataset.Own(name); isSet && value != "nfsv4" { // Linux does not enforce that type, so no class has it
			own[name] = value
		}
	}
	return own
}

// mutableOf returns the current ZFS properties of a volume that are valid mutable parameters.
func mutableOf(r *record.Volume) map[string]string {
	mutable := map[string]string{}
	for name, value := range class.OwnProperties(r.Dataset) {
		if _, err := class.ParseMutable(r.Params.Protocol, map[string]string{"zfs." + name: value}); err == nil {
			mutable["zfs."+name] = value
		}
	}
	return mutable
}

// selectScheduled makes a scheduled snapshot of the source volume the origin.
func (c creation) selectScheduled(ctx context.Context, o *origin) error {
	d, err := c.cfg.ZFS.Lookup(ctx, o.dataset+"@"+c.request.scheduled)
	if err != nil {
		return pool.WrapError(err, "read snapshot %s of %s", c.request.scheduled, o.label)
	}
	o.setSnapshot(d)
	o.snapshotBytes = 0
	return nil
}
