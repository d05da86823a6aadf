package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// vote is the backup from which one host would restore a claim.
type vote struct {
	backup.Choice
	host *Host
}

// agreement is the backup from which a claim is restored.
type agreement struct {
	backup catalog.Backup
	// readers has the votes of the hosts that can read the backup.
	readers []vote
	// err is set instead if the backup is in doubt.
	err error
}

// choose returns an agreement for each selected claim. unread names the hosts whose backups are unknown.
func (b Backups) choose(ctx context.Context, req backup.RestoreRequest, progress backup.Progress) (list []agreement, unread, _ error) {
	hosts, unread, err := b.hostsWith(req.Target)
	if err != nil {
		return nil, nil, err
	}
	progress = serialized(progress)
	choose, _ := api.CallsFor(req)
	choices, errs := each(hosts, func(h *Host) ([]backup.Choice, error) {
		own := req
		own.Scope = b.ownPools(req.Scope)
		return call(ctx, h, choose, own, progress)
	})
	// A host that answers can still have the claim's real backups, so its failure must not select older ones elsewhere.
	if err := errors.Join(errs...); err != nil && len(hosts) > 1 {
		return nil, nil, fmt.Errorf("%w\nto use only the backups that one host can read, pass --host", err)
	} else if err != nil {
		return nil, nil, err
	}
	votes, unknown := map[string][]vote{}, req.Names
	for i, h := range hosts {
		for _, c := range choices[i] {
			votes[c.Claim], unknown = append(votes[c.Claim], vote{c, h}), without(unknown, c.Names)
		}
	}
	if len(votes) == 0 || len(unknown) > 0 {
		req.Names = unknown
		return nil, nil, errors.Join(noBackupError(req.String()), unread)
	}
	for _, claim := range slices.Sorted(maps.Keys(votes)) {
		list = append(list, agree(votes[claim]))
	}
	return list, unread, nil
}

// agree accepts a volume only if a host has compared it with all other volumes of the claim. With a repository for
// each host, a claim that was recreated on another host has no such host, and the user must name the volume.
func agree(votes []vote) (a agreement) {
	var rivals, refusals []string
	for _, v := range votes {
		rivals, refusals = append(rivals, v.Rivals...), append(refusals, v.Refusal)
	}
	chosen := slices.DeleteFunc(slices.Clone(votes), func(v vote) bool { return v.Backup == nil })
	if len(chosen) == 0 {
		return agreement{err: errors.New(strings.Join(distinct(refusals), "\n"))}
	}
	// After a migration, the former host's own repository has older backups of the same volume.
	a.backup = *slices.MaxFunc(chosen, func(x, y vote) int {
		return cmp.Or(cmp.Compare(x.Backup.Generation, y.Backup.Generation), x.Backup.Time.Compare(y.Backup.Time))
	}).Backup
	if !slices.ContainsFunc(chosen, func(v vote) bool { return len(without(rivals, v.Rivals)) == 0 }) ||
		slices.ContainsFunc(chosen, func(v vote) bool { return v.Backup.UUID != a.backup.UUID }) {
		return agreement{err: fault.New(fault.Invalid, "several volumes have backups as %s: compare them in `tarn backup list`, and name one of %s",
			votes[0].Claim, strings.Join(distinct(rivals), ", "))}
	}
	if i := slices.IndexFunc(chosen, func(v vote) bool { return v.IsBegun }); i >= 0 { // only that host knows of its failed restore
		a.backup = *chosen[i].Backup
	}
	a.readers = slices.DeleteFunc(chosen, func(v vote) bool { return v.Backup.ID() != a.backup.ID() })
	return a
}
