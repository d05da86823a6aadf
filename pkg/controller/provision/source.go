package provision

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// sourceID is a parsed volume.Source.
type sourceID struct {
	volume volume.ID
	// snapshot is empty if the source is a volume.
	snapshot string
}

// parseSource parses a source and checks that its pool is configured. It returns nil for the
// zero Source.
func (pr *Provisioner) parseSource(r volume.Source) (*sourceID, error) {
	switch {
	case r.SnapshotID != "" && r.VolumeID != "":
		return nil, fault.New(fault.Invalid, "the content source must be a snapshot or a volume, not both")
	case r.SnapshotID != "":
		id, err := pr.pools.ParseSnapshotID(r.SnapshotID)
		return &sourceID{volume: id.Volume, snapshot: id.Component}, err
	case r.VolumeID != "":
		id, err := pr.pools.ParseVolumeID(r.VolumeID)
		return &sourceID{volume: id}, err
	}
	return nil, nil
}

// origin describes the snapshot or volume from which a new volume is created. Its fields are
// read from ZFS.
type origin struct {
	// label names the source in messages.
	label string
	pool  string
	// dataset is the ZFS name of the source volume, which might have been deleted. snapshot is
	// the full ZFS name of the source snapshot, or "" if the source is a volume.
	dataset, snapshot string
	guid, uuid        string
	params            class.Params
	caps              []string
	// bytes is the capacity of the source. data is the amount of data in the source (the ZFS
	// property "referenced").
	bytes, data int64
	// snapshotBytes is the space that a snapshot of a source volume takes from the pool.
	snapshotBytes int64
	// claimed is the size that was requested for the source. It never exceeds the source's
	// actual size.
	claimed int64
	// unused is true if the source volume is a zvol that has never been published.
	unused bool
}

// QuotaSlack is the extra space that a new volume gets if its source contains more data than
// the source's quota allows. This can happen because ZFS lets the last write exceed the
// quota. The new volume cannot use the same quota, because ZFS refuses to set a quota that
// is smaller than the existing data.
const QuotaSlack = 1 << 20

// setSnapshot selects d as the snapshot to clone or copy.
func (o *origin) setSnapshot(d zfs.Dataset) {
	o.snapshot = d.Name
	o.dataset, _, _ = zfs.CutSnapshot(d.Name)
	o.guid, _ = d.Value("guid")
	o.data = d.Bytes("referenced")
}

func originOf(rec *record.Volume) *origin {
	return &origin{
		label: "volume " + rec.ID.String(), pool: rec.ID.Pool, dataset: rec.Dataset.Name, uuid: rec.UUID,
		params: rec.Params, caps: rec.Request.Capabilities, bytes: rec.SizeBytes, claimed: rec.ClaimedBytes(), data: rec.Dataset.Bytes("referenced"),
		unused: record.IsUnused(rec.Dataset), snapshotBytes: room.SnapshotBytes(rec.Dataset),
	}
}

// loadOrigin reads the snapshot or volume from which a new volume is created. It returns
// fault.NotFound if this source does not exist. holdsLock must be true if the caller has locked the
// source volume.
func (pr *Provisioner) loadOrigin(ctx context.Context, id sourceID, holdsLock bool) (*origin, error) {
	if id.snapshot == "" {
		_, rec, err := pr.pools.Load(ctx, id.volume, pool.OnlyUsable)
		if err != nil {
			return nil, err
		}
		return originOf(rec), nil
	}
	n, err := pr.snapshots.Find(ctx, volume.SnapshotID{Volume: id.volume, Component: id.snapshot}, holdsLock)
	if err != nil {
		return nil, err
	}
	o := &origin{label: "snapshot " + n.ID.String(), pool: id.volume.Pool, uuid: n.UUID(), bytes: n.Bytes, claimed: n.ClaimedBytes(), unused: record.IsUnused(n.Dataset)}
	o.setSnapshot(n.Dataset)
	if o.params, o.caps, err = n.Request(); err != nil {
		return nil, fault.New(fault.Precondition, "%s: invalid property %s on %s (%v): correct it with `zfs set`", o.label, volume.PropRequest, o.dataset, err)
	}
	return o, nil
}

// checkCompatible checks that the requested volume can be created from the source o. It returns the
// size of the new volume. The caller must already have called Inherit on p.
func (o *origin) checkCompatible(p class.Params, caps []volume.Capability, size volume.Range) (int64, error) {
	switch was, is := o.params.ZFS["volblocksize"], p.ZFS["volblocksize"]; {
	case p.Kind() != o.params.Kind():
		return 0, fault.New(fault.Invalid, "the request needs protocol %s, but %s has %s: a disk and a shared filesystem cannot be created from each other", p.Protocol, o.label, o.params.Protocol)
	case o.params.BlockBytes() == 0:
		return 0, fault.New(fault.Precondition, "%s: property %s on %s has no valid zfs.volblocksize: correct it with `zfs set`", o.label, volume.PropRequest, o.dataset)
	case was != is:
		return 0, fault.New(fault.Invalid, "parameter zfs.volblocksize is %s, but %s has %s: remove the parameter, because a clone must use the block size of its source", is, o.label, was)
	case p.Pool != o.pool && !p.Full:
		return 0, fault.New(fault.Invalid, "%s is in pool %s, so a linked clone cannot be created in pool %s: use parameter cloneMode full to copy the data",
			o.label, o.pool, p.Pool)
	}
	if err := o.checkSharedKey(p.Encryption); err != nil && !p.Full {
		return 0, err
	}
	if err := o.checkFilesystems(p, caps); err != nil {
		return 0, err
	}
	return o.size(p, caps, size)
}

// checkFilesystems returns an error if the requested filesystem differs from the source's.
func (o *origin) checkFilesystems(p class.Params, caps []volume.Capability) error {
	if p.Kind() != volume.Disk {
		return nil
	}
	has := class.Filesystems(o.caps)
	for _, c := range caps {
		if want := p.FSTypeOf(c); c.Type == volume.Mount && len(has) > 0 && !slices.Contains(has, want) {
			return fault.New(fault.Invalid, "filesystem type %s was requested, but %s has %s: a new volume must use the same filesystem as its source", want, o.label, strings.Join(has, ", "))
		}
	}
	return nil
}

// size returns the size of a new volume that is created from the source o. This is the
// required size or the source's actual size, whichever is larger.
//
// The request is rejected if it asks for less than was requested for the source. As an
// exception, it is accepted if rounding brings it up to the source's actual size.
func (o *origin) size(p class.Params, caps []volume.Capability, r volume.Range) (int64, error) {
	least, _ := p.MinSize(caps)
	switch {
	case r.RequiredBytes > volume.MaxBytes:
		return 0, fault.New(fault.Range, "the requested %s exceeds the maximum volume size of %s", volume.Size(r.RequiredBytes), volume.Size(volume.MaxBytes))
	case r.RequiredBytes > 0 && r.RequiredBytes < o.claimed && class.RoundUp(max(r.RequiredBytes, least), p.BlockBytes()) < o.bytes:
		return 0, fault.New(fault.Range, "the requested size of %s is too small: %s needs %s", volume.Size(r.RequiredBytes), o.label, volume.Size(o.claimed))
	}
	block, needs := p.BlockBytes(), o.bytes
	if p.Kind() == volume.Filesystem && o.data > o.bytes {
		needs = o.data + QuotaSlack
	}
	bytes := class.RoundUp(max(r.RequiredBytes, needs, volume.MinBytes), block)
	if !r.Contains(bytes) {
		return 0, fault.New(fault.Range, "the smallest possible size is %s (%s needs %s, and the block size is %s), which is above the limit of %s",
			volume.Size(bytes), o.label, volume.Size(needs), volume.Size(block), volume.Size(r.LimitBytes))
	}
	return bytes, nil
}

// sourceSetting returns the property that records the source of a new volume.
func (o *origin) sourceSetting(r volume.Source, full bool) (zfs.Setting, error) {
	m := record.Source{Snapshot: r.SnapshotID, Volume: r.VolumeID}
	if full {
		m.GUID = o.guid
	} else {
		m.Origin = o.uuid
	}
	return m.Setting()
}
