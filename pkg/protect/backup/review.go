package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/incremental"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// reviewTimeout is shorter than the time for which a router waits for the checks of a host.
const reviewTimeout = 12 * time.Second

// Review returns the warnings about the use of a target for `tarn check`. It changes nothing, and reports no progress.
func (s *Service) Review(ctx context.Context, scope Scope, _ Progress) (r Result, err error) {
	t, err := s.findOne(scope.Target)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	r.warn(s.imageWarning(ctx, t))
	switch c, err := t.Load(ctx); {
	case err == nil:
		s.review(ctx, t, c, &r)
	case ctx.Err() != nil:
		r.warn(fmt.Sprintf("cannot read the repository within %v: see `tarn backup list`", reviewTimeout))
	default:
		r.warn(err.Error())
	}
	return r, nil
}

func (s *Service) review(ctx context.Context, t *targetState, c *catalog.Catalog, r *Result) {
	r.warn(c.AskForName())
	r.warn(s.unusedWarning(ctx, t, len(c.All()) > 0))
}

// unusedWarning returns a warning if no volume uses a target, or "". It exempts a former target, which is configured for
// its backups, a new host that has no volume yet, and a host that cannot see all its volumes, such as a standby.
func (s *Service) unusedWarning(ctx context.Context, t *targetState, hasBackups bool) string {
	if s.cfg.Volumes == nil || slices.ContainsFunc(s.cfg.Volumes.Pools().All(), func(p *pool.Pool) bool { return p.ImportState().IsAbsent() }) {
		return ""
	}
	volumes, unreadable := s.listVolumes(ctx)
	if unreadable != nil || len(volumes) == 0 || slices.ContainsFunc(volumes, func(v *record.Volume) bool {
		return v.Policy.Backup == t.Name || hasBackups && slices.Contains(s.Targets(), v.Policy.Backup)
	}) {
		return ""
	}
	return fmt.Sprintf("no volume of this host is backed up to %s yet: give its class the parameter `backup: %[1]s`, and existing volumes `tarn protect --backup %[1]s`", t.Name)
}

// imageWarning returns a warning if disks get images although the target asks for segments, or "".
func (s *Service) imageWarning(ctx context.Context, t *targetState) string {
	if !t.UsesSegments || s.cfg.Volumes == nil {
		return ""
	}
	if err := incremental.Check(ctx, s.cfg.ZFS, t.Repository, false); err != nil {
		return "disks are read whole and saved as images: " + err.Error()
	}
	if err := s.cfg.ZFS.CheckRanges(true); err != nil && s.mayHaveEncryptedDisk(ctx, t) {
		return "encrypted disks are read whole and saved as images: " + err.Error()
	}
	return ""
}

// mayHaveEncryptedDisk reads the encryption from ZFS, because a disk can inherit it from its parent.
func (s *Service) mayHaveEncryptedDisk(ctx context.Context, t *targetState) bool {
	return slices.ContainsFunc(s.activePools(), func(p *pool.Pool) bool {
		found, unreadable := op.Get(ctx, s.cfg.Volumes.Pools().Read("list", p.Name), func(ctx context.Context) (bool, error) {
			volumes, err := p.ListVolumes(ctx)
			if err != nil {
				return false, err
			}
			states, err := s.cfg.ZFS.Effective(ctx, []string{p.Parent}, []string{"encryptionroot"})
			return slices.ContainsFunc(volumes, func(v *record.Volume) bool {
				return v.Policy.Backup == t.Name && v.DatasetKind() == volume.Disk && states[v.Dataset.Name].EncryptionRoot() != ""
			}), err
		})
		return found || unreadable != nil
	})
}
