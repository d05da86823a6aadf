// Package discard removes a trial copy, which is a volume that a restore with --as has made. It works on one host, so its
// caller must have found the original, which can be on another. It changes no object of Kubernetes.
package discard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Service holds the dependencies of both steps.
type Service struct {
	Volumes *controller.Service
	Backups *backup.Service
}

// Request is the argument of both steps. Plan reads only Copy.Volume, and Discard takes the confirmed result of Plan.
type Request struct {
	backup.Scope
	Copy Copy `json:"copy"`
}

// Copy describes a trial copy. Commands print it as JSON, so its fields must stay compatible.
type Copy struct {
	Volume string       `json:"volume"`
	UUID   string       `json:"uuid"`
	Owner  volume.Owner `json:"owner"`
	// Original is the UUID of the volume whose backup the copy has, and Time is the time of that data.
	Original string    `json:"original"`
	Time     time.Time `json:"time,omitzero"`
	// IsChosen is true once the copy counts as the data of its claim, because a pod has used it.
	IsChosen bool `json:"chosen,omitempty"`
	// Nodes lists the nodes that have the copy. The following fields are set only if it is empty.
	Nodes        []string `json:"nodes,omitempty"`
	WrittenBytes int64    `json:"writtenBytes"`
	// Doubt is the reason why a copy without known writes may still have data that exists nowhere else.
	Doubt string `json:"doubt,omitempty"`
	// HasDependents is true if the copy has VolumeSnapshots or clones.
	HasDependents bool `json:"hasDependents,omitempty"`
}

// IsKept reports whether the copy goes to the trash. Any other copy is destroyed.
func (c Copy) IsKept() bool { return c.WrittenBytes > 0 || c.Doubt != "" }

// Digest identifies the facts that a user confirms.
func (c Copy) Digest() string {
	sum := sha256.Sum256(fmt.Appendln(nil, c.Volume, c.UUID, c.Owner, c.WrittenBytes, c.IsKept()))
	return fmt.Sprintf("%x", sum[:16])
}

// CheckUnpublished returns fault.Precondition while a node has the copy.
func (c Copy) CheckUnpublished() error {
	if len(c.Nodes) > 0 {
		return fault.New(fault.Precondition, "volume %s is published to %s: delete its pods first", c.Volume, strings.Join(c.Nodes, ", "))
	}
	return nil
}

// Plan describes a trial copy, and refuses any other volume. It changes nothing.
func (s Service) Plan(ctx context.Context, req Request) (none Copy, _ error) {
	id, err := s.Volumes.Pools().ParseVolumeID(req.Copy.Volume)
	if err != nil {
		return none, err
	}
	v, err := op.Get(ctx, s.Volumes.Pools().Read("discard", id.Pool), func(ctx context.Context) (*record.Volume, error) {
		_, v, err := s.Volumes.Pools().Load(ctx, id, pool.AllowLocked)
		return v, err
	})
	if err != nil {
		return none, err
	}
	c, err := s.describe(ctx, v)
	if err != nil || len(c.Nodes) > 0 {
		return c, err
	}
	if !c.IsKept() {
		c.Doubt = s.Backups.DoubtAboutSource(ctx, req.Scope, v)
	}
	if !c.IsKept() {
		return c, nil
	}
	return c, s.Volumes.Pools().Read("discard", id.Pool).Do(ctx, func(ctx context.Context) error {
		return s.Volumes.Room().CheckKeep(ctx, s.Volumes.Pools().Find(id.Pool), v.MayRebind())
	})
}

// checkIsTrial relies on the name, which only a restore with --as or --replace gives, and which a rebind changes.
func checkIsTrial(v *record.Volume) error {
	restored := record.ReadRestored(v.Dataset)
	_, isReplacement := v.Dataset.Own(volume.PropSubstitute)
	isRestoredCopy := strings.HasPrefix(v.ID.Component, catalog.CopyPrefix) && restored.Backup != "" && len(restored.Predecessors) > 0
	claim := record.ReadOwner(v.Dataset).String()
	switch {
	case isReplacement:
		return fault.New(fault.Precondition, "volume %s is not a trial copy, because it belongs to a replacement: see `tarn backup restore --help` for --undo and --cancel", v.ID)
	case v.Assignment().Turn > 0:
		return fault.New(fault.Precondition, "volume %s is not a trial copy, because a rebind has given it to a claim: to give up its data, delete that claim", v.ID)
	case !isRestoredCopy:
		return fault.New(fault.Precondition, "volume %s is not a trial copy, because `backup restore --as` has not made it: to give up its data, delete its claim", v.ID)
	case restored.TrialClaim != "" && restored.TrialClaim != claim:
		return fault.New(fault.Precondition, "volume %s is no longer a trial copy, because it was restored for %s and now belongs to claim %s", v.ID, volume.Printable(restored.TrialClaim), claim)
	}
	return nil
}

// describe reads only the pool.
func (s Service) describe(ctx context.Context, v *record.Volume) (Copy, error) {
	if err := checkIsTrial(v); err != nil {
		return Copy{}, err
	}
	restored := record.ReadRestored(v.Dataset)
	c := Copy{
		Volume: v.ID.String(), UUID: v.UUID, Owner: record.ReadOwner(v.Dataset), Original: cmp.Or(restored.TrialOf, restored.Predecessors[0]),
		Time: restored.DataTime(), Nodes: v.Nodes(), IsChosen: v.Choice().Number > 0,
	}
	if len(c.Nodes) > 0 {
		return c, nil
	}
	bytes, isKnown, err := s.Backups.WrittenBytes(ctx, v)
	switch isRestoredAgain := c.Original != restored.Predecessors[0]; {
	case isRestoredAgain:
		c.Doubt = "it has been restored from its own backup, which can have earlier writes"
	case !isKnown:
		c.Doubt = "the pool has no record of its state after the restore"
	}
	c.WrittenBytes, c.HasDependents = bytes, s.Volumes.Pools().Find(v.ID.Pool).Index.HasDependents(v.IndexKey())
	return c, err
}

// listBackups returns the backups of the volume with a UUID, in all targets.
func (s Service) listBackups(ctx context.Context, scope backup.Scope, uuid string) ([]backup.Row, error) {
	scope.Names = []string{uuid}
	r, err := s.Backups.List(ctx, scope, ignoreProgress)
	return slices.DeleteFunc(r.Backups, func(b backup.Row) bool { return b.UUID != uuid }), failureOf(r, err)
}

func ignoreProgress(admin.Progress) {}

func failureOf(r backup.Result, err error) error {
	if err == nil && len(r.Failures) > 0 {
		return fault.New(fault.Unavailable, "%s", strings.Join(r.Failures, "; "))
	}
	return err
}
