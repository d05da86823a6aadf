package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// salvage makes a volume from what remains of a backup. It omits only what a verification has proven lost, so it runs
// one if it meets other damage.
func (m *volumeMaker) salvage(ctx context.Context, b catalog.Backup, o restore.Options, report restic.Progress) (*record.Volume, bool, error) {
	o.Salvage = m.salvageOf(b)
	v, isNew, err := m.restore.Restore(ctx, m.target.Target, b, o, report)
	m.lost = volume.MissingOf(o.Salvage.LostParts())
	if !errors.Is(err, restic.ErrDamaged) || m.hasVerified {
		return v, isNew, err
	}
	m.hasVerified = true
	c, err := m.verifyNow(ctx, m.target, "", m.progress)
	if err != nil {
		return nil, false, fmt.Errorf("cannot find out which data is lost: %w", err)
	}
	m.catalog = c
	return m.salvage(ctx, b, o, report)
}

// salvageOf returns nil unless a verification has found the backup damaged. A sound one thus gives an ordinary copy.
func (m *volumeMaker) salvageOf(b catalog.Backup) *restore.Salvage {
	if !slices.Contains(m.catalog.Verification.Damaged, b.Data) {
		return nil
	}
	return &restore.Salvage{Pieces: m.catalog.Verification.Pieces}
}

// keepsLastCopies reports whether a removal spares the damaged backups that may still be salvaged. Tarn's own advice
// is such a command, so only a name gives them up.
func (req ForgetRequest) keepsLastCopies() bool { return req.Damaged && len(req.Names) == 0 }

// lastCopyWarning returns "" unless a removal spares backups of a volume.
func (req ForgetRequest) lastCopyWarning(v catalog.View, series catalog.Series) string {
	if !req.keepsLastCopies() || !slices.ContainsFunc(series, func(e catalog.Entry) bool { return v.IsLastCopy(series, e) }) {
		return ""
	}
	return fmt.Sprintf("damaged backups of %s stay, because it has no later one: back it up, or if it is lost, run `tarn backup restore %s --salvage`; "+
		"to give up their data, add that UUID to this command", series.Newest().Label(), series.Newest().UUID)
}
