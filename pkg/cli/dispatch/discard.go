package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/discard"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ErrNoCopy means that all pools that could have the volume were read, and none has it.
var ErrNoCopy = errors.New("the volume does not exist")

// These match the IDs that `backup restore --as` and `clone` give.
var (
	copyID  = regexp.MustCompile(`^[^/]+/` + catalog.CopyPrefix + `[0-9a-f]{16}$`)
	cloneID = regexp.MustCompile(`^[^/]+/clone-[0-9a-f]{24}$`)
)

// DiscardPlan is a trial copy whose original exists.
type DiscardPlan struct {
	discard.Copy
	// OriginalName is the claim of the original, or its ID if it has no claim.
	OriginalName string `json:"originalName"`
}

// PlanDiscard accepts any name of a volume. It does not refuse a published copy, so that a caller can wait for it.
func (b Backups) PlanDiscard(ctx context.Context, scope backup.Scope, name string) (none DiscardPlan, _ error) {
	id, err := b.findCopy(ctx, name)
	if err != nil {
		return none, err
	}
	c, err := callFor(ctx, b.Fleet, id, api.PlanDiscard, discard.Request{Scope: b.ownPools(scope), Copy: discard.Copy{Volume: id}})
	if err != nil {
		return none, err
	}
	live := b.Fleet.readIndex(ctx, b.Fleet.Pools...)
	original, err := live.originalOf(c)
	if err != nil {
		return none, err
	}
	if err := b.checkDisplacesNoData(ctx, scope, c, live); err != nil {
		return none, err
	}
	if original.UUID != c.Original {
		c.Doubt = cmp.Or(c.Doubt, "its original has been restored from a backup since")
	}
	return DiscardPlan{c, cmp.Or(original.Owner.String(), original.ID)}, nil
}

// checkDisplacesNoData refuses a used copy whose claim has had a volume of its own. The copy has replaced that volume, so
// the next claim with that name would get the discarded data in its place.
func (b Backups) checkDisplacesNoData(ctx context.Context, scope backup.Scope, c discard.Copy, live index) error {
	if !c.IsChosen {
		return nil
	}
	var earlier []string
	for _, v := range live.volumes {
		if v.Owner.HasClaimOf(c.Owner) {
			earlier = append(earlier, v.ID)
		}
	}
	for _, e := range b.Fleet.ListTrash(ctx).Entries {
		if e.Owner.HasClaimOf(c.Owner) {
			earlier = append(earlier, e.ID)
		}
	}
	scope.Names = []string{c.Owner.String()}
	list, err := b.List(ctx, scope, func(admin.Progress) {})
	for _, row := range list.Backups {
		if row.Owner.HasClaimOf(c.Owner) {
			earlier = append(earlier, row.Volume)
		}
	}
	if at := slices.IndexFunc(earlier, func(id string) bool { return !copyID.MatchString(id) && !cloneID.MatchString(id) }); at >= 0 {
		return fault.New(fault.Precondition, "volume %s is not a trial copy, because it has taken the place of %s as the data of claim %s: "+
			"to go back, save what was written to this volume, delete the claim, and choose that volume for the next one", c.Volume, earlier[at], c.Owner)
	}
	if len(list.Failures) > 0 {
		return fault.New(fault.Unavailable, "cannot check whether claim %s has had a volume of its own: %s", c.Owner, strings.Join(list.Failures, "; "))
	}
	return err
}

func (b Backups) findCopy(ctx context.Context, name string) (string, error) {
	pools := b.Fleet.Pools
	if copyID.MatchString(name) { // a pool that this fleet lacks is then unread, so its volume does not pass as removed
		pools = []string{poolOf(name)}
	}
	x := b.Fleet.readIndex(ctx, pools...)
	id, err := x.find(name)
	if x.unread == nil && fault.Kind(err) == fault.NotFound {
		return "", ErrNoCopy
	}
	return id, err
}

// originalOf also accepts a volume that was restored from the original's backups to take its place, as after a lost host
// or a replacement. A volume in the trash does not count, and neither does an empty one with the claim's name.
func (x index) originalOf(c discard.Copy) (none api.Names, _ error) {
	at := slices.IndexFunc(x.volumes, func(v api.Names) bool { return v.UUID == c.Original })
	if at < 0 {
		at = slices.IndexFunc(x.volumes, func(v api.Names) bool { return v.Succeeds == c.Original && v.UUID != c.UUID })
	}
	switch {
	case at < 0 && x.unread != nil:
		return none, fmt.Errorf("cannot find the original of volume %s: %w", c.Volume, x.unread)
	case at < 0:
		return none, fault.New(fault.Precondition, "volume %s may have the only data of its original %s, which is in no pool of these hosts: "+
			"see `tarn trash list`, or run the command in a router if another host has it; to destroy the copy all the same, although it may be the last of that data, set its PersistentVolume's policy to Delete, and delete its claim", c.Volume, volume.Printable(c.Original))
	case x.volumes[at].Owner.HasClaimOf(c.Owner):
		return none, fault.New(fault.Precondition, "volume %s is not a trial copy, because it has the claim of its original, %s", c.Volume, c.Owner)
	}
	return x.volumes[at], nil
}

// Discard plans again, because a confirmation can take hours, and removes the copy if it has the confirmed digest.
func (b Backups) Discard(ctx context.Context, scope backup.Scope, id, digest string) (DiscardPlan, discard.Result, error) {
	plan, err := b.PlanDiscard(ctx, scope, id)
	if err = cmp.Or(err, plan.CheckUnpublished()); err != nil {
		return plan, discard.Result{}, err
	}
	if plan.Digest() != digest {
		return plan, discard.Result{}, discard.ErrChanged
	}
	result, err := callFor(ctx, b.Fleet, plan.Volume, api.DiscardCopy, discard.Request{Scope: b.ownPools(scope), Copy: plan.Copy})
	return plan, result, err
}
