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
	"github.com/tarn-csi/tarn/pkg/controller/past"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CloneRequest holds the arguments of CloneScheduled.
type CloneRequest struct {
	// Volume and Snapshot are the arguments of past.Finder.Find.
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

// Past returns the finder with which CloneScheduled selects its source.
func (pr *Provisioner) Past() past.Finder {
	return past.Finder{ZFS: pr.cfg.ZFS, Pools: pr.pools, Bin: pr.bin}
}

// CloneScheduled creates a volume from any state that past.Finder finds. The volume has the current size and
// parameters of its source, but no policy. A retry returns the same volume.
func (pr *Provisioner) CloneScheduled(ctx context.Context, req CloneRequest) (Cloned, error) {
	from, err := pr.Past().Find(ctx, req.Volume, req.Snapshot)
	source := from.Volume
	if name, isLasting := req.lastingName(source); isLasting && fault.Kind(err) == fault.NotFound {
		from.Snapshot.Name, err = name, nil // a retry finds its volume even if the snapshot has expired since
	}
	if err == nil && source.Trash != nil && from.Snapshot.VolumeDeleted { // the clone could otherwise evict its own source
		err = pr.bin.HoldForCopy(ctx, source)
	}
	if err != nil {
		return Cloned{}, err
	}
	claim, err := pr.claimOf(ctx, source)
	if err != nil {
		return Cloned{}, err
	}
	create, err := req.createRequest(from, claim)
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

// claimOf returns the claim to whose history a volume belongs. That claim can have moved since it has replaced the volume.
func (pr *Provisioner) claimOf(ctx context.Context, r *record.Volume) (volume.Owner, error) {
	if r.Trash == nil || r.Trash.Reason != record.WasReplaced {
		return record.ReadOwner(r.Dataset), nil
	}
	present, err := pr.findVolume(ctx, r.ID.String())
	if err == nil && present.HasReplaced() {
		r = present
	}
	return record.ReadOwner(r.Dataset), fault.IgnoreNotFound(err)
}

// lastingName returns the short name of the requested snapshot if that name alone determines the clone. source can be nil.
func (req CloneRequest) lastingName(source *record.Volume) (string, bool) {
	name := strings.TrimSpace(req.Snapshot)
	if of, short, isFull := strings.Cut(name, "@"); isFull && source != nil && slices.Contains([]string{"", source.ID.String(), source.Dataset.Name}, of) {
		name = short
	}
	return name, source != nil && !strings.Contains(name, "@") && (record.IsScheduled(name) || name == record.ImportSnapshot)
}

// keyOf returns the part that a snapshot has in the name of a clone. Another tool can use a name again.
func keyOf(from past.State) any {
	s := from.Snapshot
	switch at, isScheduled := record.ScheduledTime(s.Name); {
	case s.Given == record.TrashLabel && from.Volume.Trash != nil: // each day has another snapshot of the same state
		return from.Volume.Trash.At.UnixNano()
	case isScheduled:
		return at.Unix()
	case s.Name == record.ImportSnapshot:
		return s.Name
	}
	return s.GUID
}

// needsCopy reports whether a snapshot is copied even without --full. A linked clone would keep another tool from removing
// its snapshot, and would block the undo of an import. A copy would lose a key that the administrator manages, though.
func needsCopy(source *record.Volume, s report.SnapshotEntry) bool {
	hasAdminKey := source.Dataset.EncryptionRoot() == source.Dataset.Name && !source.Params.Encrypted
	return (s.Name == record.ImportSnapshot || s.Kind == report.KindForeign) && !hasAdminKey
}

func (req CloneRequest) createRequest(from past.State, claim volume.Owner) (CreateRequest, error) {
	source, key := from.Volume, keyOf(from)
	req.Full = req.Full || needsCopy(source, from.Snapshot)
	like, why := source.Recoverable()
	if why != "" {
		return CreateRequest{}, fault.New(fault.Precondition, "cannot clone volume %s: %s", source.ID, why)
	}
	owner, err := req.owner(claim)
	if err != nil {
		return CreateRequest{}, err
	}
	sum := sha256.Sum256(fmt.Append(nil, source.UUID, key, owner, req.Full))
	owner.Volume = fmt.Sprintf("clone-%x", sum[:12])
	params := source.Params
	params.Pool, params.Full = source.ID.Pool, req.Full
	params.Encryption = class.Encryption{} // the default is the source's current KMS
	params.ZFS = class.Merge(accessProperties(source), params.ZFS)
	create := CreateRequest{
		Name: owner.Volume, Size: volume.Range{RequiredBytes: source.ClaimedBytes()}, Capabilities: like.Capabilities,
		Parameters: class.Merge(params.Canonical(), record.OwnerParameters(owner)), Mutable: mutableOf(source),
		Source: volume.Source{VolumeID: source.ID.String()}, scheduled: from.Snapshot.Name,
	}
	if from.Snapshot.Kind == report.KindTarn {
		create.Source, create.scheduled = volume.Source{SnapshotID: from.Snapshot.ID}, ""
	} else if from.Snapshot.VolumeDeleted {
		create.deleted = source
	}
	return create, nil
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
