package replace

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Confirmed is a request with the plan that a user has accepted.
type Confirmed struct {
	Request
	Items []Item `json:"items"`
}

func (s Service) planAgain(ctx context.Context, c Confirmed, progress backup.Progress) ([]*job, error) {
	return s.plan(ctx, c.Request, append([]Item{}, c.Items...), progress)
}

// Restore makes the copies that are missing. It changes none of the selected volumes.
func (s Service) Restore(ctx context.Context, c Confirmed, progress backup.Progress) error {
	jobs, err := s.planAgain(ctx, c, progress)
	if err != nil {
		return err
	}
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return j.State != Planned })
	if err := s.Backups.HoldNewerTrash(ctx, backupsOf(jobs)); err != nil {
		return err
	}
	release, err := s.pin(ctx, jobs, c.Request)
	if err != nil {
		return err
	}
	for i, j := range jobs {
		report := func(bytes int64) {
			text := fmt.Sprintf("%s: %s of %s", j.Label(), volume.Size(bytes).Rounded(), volume.Size(j.choice.Backup.StoredBytes()).Rounded())
			progress(admin.Progress{Done: i, Total: len(jobs), Text: text})
		}
		report(0)
		if err := s.makeCopy(ctx, j, c.Request, nil, report); err != nil {
			if errors.Is(context.Cause(ctx), backup.ErrCanceled) {
				release()
			}
			return fmt.Errorf("cannot restore %s: %w", j.Label(), err)
		}
	}
	release()
	return nil
}

func backupsOf(planned []*job) (list []catalog.Backup) {
	for _, j := range planned {
		list = append(list, *j.choice.Backup)
	}
	return list
}

// pin makes a repeated command take the same backups until release, as an ordinary restore does.
func (s Service) pin(ctx context.Context, jobs []*job, req Request) (release func(), _ error) {
	if len(jobs) == 0 {
		return func() {}, nil
	}
	host, options := s.Backups.Restorer(), attemptOptions(req, "")
	attempts, err := host.Attempts(ctx)
	if err != nil {
		return nil, err
	}
	options.Attempts = attempts
	for _, j := range jobs {
		options.Pool = j.live.ID.Pool
		options.Attempts = host.Begin(ctx, []catalog.Backup{*j.choice.Backup}, options)
	}
	return func() { host.End(ctx, backupsOf(jobs), options) }, nil
}

// Exchange replaces all volumes, or none. It returns their present state, and changes nothing while a node has one of them.
func (s Service) Exchange(ctx context.Context, c Confirmed, progress backup.Progress) ([]Item, error) {
	jobs, err := s.planAgain(ctx, c, progress)
	if err != nil {
		return nil, err
	}
	var pairs []exchange.Pair
	for _, j := range jobs {
		switch {
		case j.State == Planned:
			return nil, fault.New(fault.Precondition, "the backup of %s is not restored yet: repeat the command", j.Label())
		case j.IsBlocked():
			return itemsOf(jobs), nil
		case j.State == Ready:
			pairs = append(pairs, exchange.Pair{ID: j.live.ID, Outgoing: j.Outgoing, Incoming: j.incoming, Selection: c.selection()})
		}
	}
	if len(pairs) == 0 {
		return itemsOf(jobs), nil
	}
	warnings, err := s.Volumes.Exchanger().Exchange(ctx, pairs)
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, s.hurryStandbys(pairs)...)
	for _, j := range jobs {
		if j.State == Ready {
			j.State, j.Warnings, warnings = Replaced, warnings, nil
		}
	}
	return itemsOf(jobs), nil
}

// hurryStandbys replicates each pool at once. Until that ends, a promotion of its standby would undo the replacement.
func (s Service) hurryStandbys(pairs []exchange.Pair) (warnings []string) {
	seen := map[string]bool{}
	for _, pair := range pairs {
		if pool := pair.ID.Pool; s.HurryStandby != nil && !seen[pool] {
			seen[pool] = true
			if host := s.HurryStandby(pool); host != "" {
				warnings = append(warnings, fmt.Sprintf("the standby on %s has the former data until a round ends, which starts now: `tarn pool sync %s` waits for that", host, pool))
			}
		}
	}
	return warnings
}
