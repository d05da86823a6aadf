package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ErrCanceled is the cause for the context of a restore that the user gives up.
var ErrCanceled = restore.ErrCanceled

// RestoreRequest holds the arguments of Restore.
type RestoreRequest struct {
	Scope
	restore.Options
	// At selects the newest backups up to that time. It can be zero.
	At     time.Time `json:"at,omitzero"`
	DryRun bool      `json:"dryRun,omitempty"`
	// Incomplete accepts a backup that lacks files.
	Incomplete bool `json:"incomplete,omitempty"`
	// Salvages also accepts a damaged backup, and omits its lost data. Such a request has its own calls.
	Salvages bool `json:"salvage,omitempty"`
	// If To is set, Restore copies Paths into that new directory of the host, and makes no volume.
	To    string   `json:"to,omitempty"`
	Paths []string `json:"paths,omitempty"`
	// Only has the UUIDs of the volumes that a router has assigned to this host. If it is empty, all are restored.
	Only []string `json:"only,omitempty"`
	// Pin is set for a detached restore and its dry runs. Those check no space, because the restore has taken some.
	Pin *Pin `json:"-"`
}

// CheckClaims refuses a request that would give several claims one name or one directory.
func (req RestoreRequest) CheckClaims(count int) error {
	mapsNamespace := strings.HasSuffix(req.As, "/") && req.Namespace != ""
	namesOneClaim := req.As != "" && !mapsNamespace
	if count > 1 && (req.To != "" || namesOneClaim) {
		return fault.New(fault.Invalid, "%d claims are selected: name one, or combine --namespace with --as NAMESPACE/", count)
	}
	return nil
}

// Restore makes a volume for each selected claim. One failure does not stop the others.
func (s *Service) Restore(ctx context.Context, req RestoreRequest, progress Progress) (r Result, err error) {
	t, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	if s.restore == nil && req.To == "" && !req.DryRun {
		return r, errNoDaemon
	}
	if req.Salvages && req.To != "" {
		return r, fault.New(fault.Invalid, "cannot combine --salvage with --to: salvage the whole volume with --as")
	}
	t.restores.Add(1)
	defer t.restores.Add(-1)
	c, err := s.viewToRestore(ctx, t, req, progress)
	if err == nil {
		err = t.checkRestorable(c, req.Selection)
	}
	if err != nil {
		return r, err
	}
	// The restore continues, but may miss a claim or its newest backup.
	r.fail(c.CheckComplete())
	if len(r.Failures) == 0 {
		r.warn(c.Damage())
	}
	claims := catalog.ByClaim(c.Restorable(req.Selection))
	if err := req.CheckClaims(len(claims)); err != nil {
		return r, err
	}
	if err := s.readAttempts(ctx, &req); err != nil {
		r.warn("cannot tell whether an earlier restore has begun with an older backup: " + err.Error())
	}
	chosen := r.choosePinned(c, claims, req)
	req.KeepsWritten = len(req.Names) == 0
	req.Resumes = req.KeepsWritten && req.At.IsZero()
	req.Earlier, req.Prepare = s.volumesByClaim(ctx, c, &r), c.Prepare
	if req.DryRun {
		req.Plan = &room.Plan{}
	} else if err := s.HoldNewerTrash(ctx, chosen); err != nil {
		return r, err
	}
	makesVolumes, hasFailed := !req.DryRun && req.To == "", false
	if makesVolumes && req.isRepeatable() {
		req.Attempts = s.restore.Begin(ctx, chosen, req.Options)
	}
	maker := &volumeMaker{Service: s, target: t, progress: progress, catalog: c.Catalog}
	for i, b := range chosen {
		report := func(bytes int64) {
			text := fmt.Sprintf("%s: %s of %s", b.Label(), volume.Size(bytes).Rounded(), volume.Size(b.StoredBytes()).Rounded())
			progress(admin.Progress{Done: i, Total: len(chosen), Text: text})
		}
		report(0)
		if made, err := maker.restoreOne(ctx, b, req, &r, report); err != nil {
			r.fail(fmt.Errorf("cannot restore %s: %w", b.Label(), err))
			r.Warnings = append(r.Warnings, s.OfferTrash(b)...)
			hasFailed = true
		} else {
			row := r.add(t, catalog.Entry{Backup: b, Damaged: slices.Contains(maker.catalog.Verification.Damaged, b.Data), Suspect: c.IsSuspect(b)})
			row.Restored, row.Lost, row.Origin = made, maker.lost, c.InstallationOf(catalog.Series{row.Entry})
			if req.DryRun {
				r.Warnings = append(r.Warnings, s.OfferTrash(b)...)
			}
		}
	}
	if isCanceled := errors.Is(context.Cause(ctx), ErrCanceled); makesVolumes && (!hasFailed || isCanceled) {
		s.restore.End(ctx, chosen, req.Options)
	}
	if req.DryRun {
		r.Warnings = append(r.Warnings, req.Plan.Doubts...)
	}
	s.warnOfTakenClaims(ctx, &r)
	s.warnOfTrash(&r)
	return r, nil
}

func (t *targetState) checkRestorable(v catalog.View, s catalog.Selection) error {
	for _, part := range s.Parts() {
		if len(v.Restorable(part)) == 0 {
			return t.checkFound(v, part)
		}
	}
	return nil
}

// volumesByClaim returns the UUIDs of this installation's volumes, in the pools and in the backups.
func (s *Service) volumesByClaim(ctx context.Context, v catalog.View, r *Result) map[string][]string {
	uuids := map[string][]string{}
	if s.cfg.Volumes == nil {
		return uuids
	}
	volumes, err := s.listVolumes(ctx)
	if err != nil {
		r.warn("cannot tell which volumes the restored ones replace: " + err.Error())
	}
	for _, live := range volumes {
		claim := record.ReadOwner(live.Dataset).String()
		uuids[claim] = slices.Concat(uuids[claim], []string{live.UUID}, record.ReadRestored(live.Dataset).Predecessors)
	}
	for _, series := range v.All() {
		if b := series.Newest(); v.Standing(series) == reassign.Own {
			uuids[b.Owner.String()] = append(uuids[b.Owner.String()], b.UUID)
		}
	}
	delete(uuids, "")
	return uuids
}

// choose returns a backup for each claim, and reports the doubts about them.
func (r *Result) choose(v catalog.View, claims [][]catalog.Series, req RestoreRequest) (list []catalog.Backup) {
	newest := map[string]time.Time{}
	for _, rivals := range claims {
		series, err := v.Choose(req.Selection, rivals, req.At)
		if err != nil {
			r.fail(err)
			continue
		}
		series, err = r.continued(series, req)
		if err != nil {
			r.fail(err)
			continue
		}
		b, err := r.newestOf(series, req.Incomplete || req.Salvages)
		if err != nil {
			r.fail(err)
			continue
		}
		if b.Use.LacksFiles {
			r.warn(fmt.Sprintf("the backup of %s from %s is of a volume that was itself restored in part: check its data", b.Label(), lineage.Stamp(b.Time)))
		}
		if s := v.Standing(series); s != reassign.Own && s != reassign.Earlier {
			b.Use.IsImported = true // the copy inherits this
		}
		if later := v.Of(b.UUID); len(later) > 0 {
			b.Policy = b.Policy.NoShorterThan(later.Newest().Policy)
		}
		list = append(list, b)
		if b.Time.After(newest[b.Owner.Namespace]) {
			newest[b.Owner.Namespace] = b.Time
		}
		if v.Standing(series).IsUncertain() && !v.IsNamed(req.Selection, series) {
			r.warn(fmt.Sprintf("%s is restored from %s, which another host has backed up", b.Label(), lineage.Describe(v.Candidate(series, req.At))))
		}
		for _, other := range rivals {
			o := other.Until(req.At).Newest()
			isOtherVolume := o.UUID != "" && o.UUID != b.UUID
			if isOtherVolume && v.Standing(series) == reassign.Earlier && v.InstallationOf(other) != v.InstallationOf(series) {
				r.warn(fmt.Sprintf("%s is restored from %s instead of %s", b.Label(), lineage.Describe(v.Candidate(series, req.At)), lineage.Describe(v.Candidate(other, req.At))))
			}
		}
	}
	for _, b := range list {
		if lag := newest[b.Owner.Namespace].Sub(b.Time); lag > 0 {
			r.warn(fmt.Sprintf("the backup of %s is %s older than another in its namespace", b.Label(), lag))
		}
	}
	return list
}

// makesCopies reports whether the originals can live on beside the new volumes. Only then can they get newer backups.
func (req RestoreRequest) makesCopies() bool { return req.As != "" || req.Pool != "" }

// isRepeatable reports whether a repetition of the command can be recognized. That needs the text of its time.
func (req RestoreRequest) isRepeatable() bool {
	return req.makesCopies() && (req.At.IsZero() || req.TypedAt != "")
}

func (s *Service) readAttempts(ctx context.Context, req *RestoreRequest) (err error) {
	req.IsByName = len(req.Names) > 0
	if s.restore != nil && req.makesCopies() {
		req.Attempts, err = s.restore.Attempts(ctx)
	}
	return err
}

// continued omits the backups that a volume has got since the same restore has failed.
func (r *Result) continued(series catalog.Series, req RestoreRequest) (catalog.Series, error) {
	begun, hasBegun := req.Attempts.Continue(series, req.Options)
	switch newest := series.Newest(); {
	case !hasBegun || !req.isRepeatable():
		return series, nil
	case len(begun) == 0:
		return nil, fault.New(fault.Precondition, "an unfinished restore of %s has begun with a backup that is now damaged or gone: select one from `tarn backup list` with --at, such as --at %s",
			newest.Label(), lineage.Stamp(newest.Time))
	case begun.Newest().Content() != newest.Content():
		r.warn(fmt.Sprintf("an unfinished restore of %s has begun with the backup of %s, so this one continues with it: for the newest backup, pass --at %s",
			newest.Label(), lineage.Stamp(begun.Newest().Time), lineage.Stamp(newest.Time)))
	}
	return begun, nil
}

// newestOf returns the backup to restore, and warns if a newer one exists.
func (r *Result) newestOf(series catalog.Series, acceptsIncomplete bool) (catalog.Backup, error) {
	if e := series.Newest(); e.Damaged {
		r.warn(fmt.Sprintf("the backup of %s from %s is damaged, so an older one is used", e.Label(), e.Time.Format(time.RFC3339)))
	}
	r.warn(series.Undamaged().Newest().Suspicion())
	b := series.Undamaged().Newest().Backup
	switch lack := b.CheckComplete(); {
	case lack == nil:
		return b, nil
	case acceptsIncomplete:
		r.warn(lack.Error())
		return b, nil
	case len(series.Sound()) == 0:
		return b, fmt.Errorf("%w: pass --incomplete to restore the other files%s", lack, offerPredecessor(b))
	default:
		r.warn(lack.Error() + ", so an older one is used: pass --incomplete for the newer one")
		return series.Sound().Newest().Backup, nil
	}
}

// offerPredecessor names the volume that the backup's volume has replaced, or returns "".
func offerPredecessor(b catalog.Backup) string {
	if len(b.Predecessors) == 0 {
		return ""
	}
	return ", or name its predecessor " + b.Predecessors[0] + " for older data"
}

// volumeMaker restores the backups of one command.
type volumeMaker struct {
	*Service
	target   *targetState
	progress Progress
	// catalog is the last one that the command has read, and hasVerified is true if that came from its own verification.
	catalog     *catalog.Catalog
	hasVerified bool
	// lost has the result of the last salvage.
	lost volume.Missing
}

func (m *volumeMaker) restoreOne(ctx context.Context, b catalog.Backup, req RestoreRequest, r *Result, report func(int64)) (_ *record.Recoverable, err error) {
	var v *record.Volume
	var isNew bool
	switch {
	case req.DryRun:
		return nil, m.tryOut(ctx, b, req, r)
	case req.To != "":
		return nil, m.extract(ctx, m.target, b, req)
	case req.Salvages:
		v, isNew, err = m.salvage(ctx, b, req.Options, report)
	default:
		v, isNew, err = m.restore.Restore(ctx, m.target.Target, b, req.Options, report)
	}
	if err != nil {
		return nil, err
	}
	if !isNew {
		r.warn(fmt.Sprintf("volume %s of %s already exists, and keeps its present data", v.ID, b.Label()))
	} else if v.SizeBytes > b.SizeBytes {
		r.warn(fmt.Sprintf("the files of %s need more than its former size, so volume %s has %s", b.Label(), v.ID, volume.Size(v.SizeBytes).Rounded()))
	}
	if files := v.MissingFiles(); files != "" && (b.IsComplete() || req.Salvages) {
		r.fail(fmt.Errorf("volume %s of %s was restored without %s", v.ID, b.Label(), files))
	} else if files != "" {
		r.warn(fmt.Sprintf("volume %s of %s was restored without %s", v.ID, b.Label(), files))
	}
	made, why := v.Recoverable()
	if why != "" {
		return nil, errors.New(why)
	}
	return &made, nil
}

// tryOut is the dry run of one restore. It fails only for a lack of space. Other obstacles become warnings, so that
// the dry run also lists the backups for which this host lacks the pool or the KMS.
func (m *volumeMaker) tryOut(ctx context.Context, b catalog.Backup, req RestoreRequest, r *Result) error {
	if m.restore == nil || req.To != "" || req.Pin != nil {
		return nil
	}
	if req.Salvages {
		req.Salvage = m.salvageOf(b)
	}
	_, _, err := m.restore.Restore(ctx, m.target.Target, b, req.Options, nil)
	if err != nil && fault.Kind(err) != fault.Exhausted {
		r.warn(fmt.Sprintf("a restore of %s would fail: %v", b.Label(), err))
		return nil
	}
	return err
}

func (s *Service) extract(ctx context.Context, t *targetState, b catalog.Backup, req RestoreRequest) error {
	switch {
	case b.Kind() != volume.Filesystem:
		return fault.New(fault.Invalid, "the backup is the image of a disk: restore it with --as, and copy the files in a pod")
	case b.Encrypted && !req.Plaintext:
		return fault.New(fault.Precondition, "the volume was encrypted: pass --plaintext to write its files to a directory")
	case !filepath.IsAbs(req.To):
		return fault.New(fault.Invalid, "--to must be an absolute path on the storage host")
	}
	// Only root may enter the directory, because a pod's files can be setuid programs and devices.
	if err := os.Mkdir(req.To, 0o700); err != nil {
		return fmt.Errorf("%w: --to must name a new directory", err)
	}
	return s.restore.Extract(ctx, t.Repository, b, req.Paths, req.To)
}

// warnOfTakenClaims finds claims that were recreated, and got an empty volume, before the restore.
func (s *Service) warnOfTakenClaims(ctx context.Context, r *Result) {
	if !slices.ContainsFunc(r.Backups, func(row Row) bool { return row.Restored != nil }) {
		return
	}
	restored := map[string]string{}
	for _, row := range r.Backups {
		restored[row.Restored.Owner.String()] = row.Restored.ID
	}
	volumes, err := s.listVolumes(ctx)
	if err != nil {
		r.warn("cannot check whether the claims have other volumes: " + err.Error())
	}
	for _, v := range volumes {
		if o := record.ReadOwner(v.Dataset); o.Claim != "" && restored[o.String()] != "" && restored[o.String()] != v.ID.String() {
			r.warn(TakenWarning(o, v.ID.String()))
		}
	}
}

// TakenWarning returns the warning for a restored claim that has another volume.
func TakenWarning(claim volume.Owner, otherID string) string {
	return fmt.Sprintf("claim %s also has the volume %s: it gets the restored one only if you recreate it from these manifests", claim, otherID)
}
