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

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/restore"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// RestoreRequest holds the arguments of Restore.
type RestoreRequest struct {
	Scope
	restore.Options
	// At selects the newest backups up to that time. It can be zero.
	At     time.Time `json:"at,omitzero"`
	DryRun bool      `json:"dryRun,omitempty"`
	// If To is set, Restore copies Paths into that new directory of the host, and makes no volume.
	To    string   `json:"to,omitempty"`
	Paths []string `json:"paths,omitempty"`
}

// Restore makes a volume for each selected claim. One failure does not stop the others.
func (s *Service) Restore(ctx context.Context, req RestoreRequest, progress Progress) (r Result, err error) {
	l, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	if s.restore == nil && req.To == "" && !req.DryRun {
		return r, errNoDaemon
	}
	l.restores.Add(1)
	defer l.restores.Add(-1)
	c, err := l.load(ctx, progress)
	if err == nil {
		err = l.checkFound(c, req.Selection)
	}
	if err != nil {
		return r, err
	}
	// The restore continues, but may miss a claim or its newest backup.
	if r.fail(c.CheckComplete()); len(r.Failures) == 0 {
		r.warn(c.Damage())
	}
	claims := catalog.ByClaim(c.Select(req.Selection))
	if len(claims) > 1 && (req.To != "" || req.As != "" && (!strings.HasSuffix(req.As, "/") || req.Namespace == "")) {
		return r, fault.New(fault.Invalid, "%d claims are selected: name one, or combine --namespace with --as NAMESPACE/", len(claims))
	}
	chosen := r.choose(claims, req.At)
	for i, b := range chosen {
		report := func(bytes int64) {
			text := fmt.Sprintf("%s: %s of %s", b.Label(), volume.Size(bytes).Rounded(), volume.Size(b.DataBytes).Rounded())
			progress(admin.Progress{Done: i, Total: len(chosen), Text: text})
		}
		report(0)
		req.Resumes = req.resumes(b, c.Of(b.UUID))
		if made, err := s.restoreOne(ctx, l, b, req, &r, report); err != nil {
			r.fail(fmt.Errorf("cannot restore %s: %w", b.Label(), err))
		} else {
			r.add(l, catalog.Entry{Backup: b}).Restored = made
		}
	}
	s.warnOfTakenClaims(ctx, &r)
	return r, nil
}

// resumes reports whether the volume of b will do instead of b. A user who names a claim wants older data back,
// unless b is just the first state of a volume that the same command has restored.
func (req RestoreRequest) resumes(b catalog.Backup, series catalog.Series) bool {
	return req.At.IsZero() && (len(req.Names) == 0 || len(b.Predecessors) > 0 && b.Data == series[0].Data)
}

// choose returns a backup for each claim, and reports the doubts about them.
func (r *Result) choose(claims [][]catalog.Series, at time.Time) (list []catalog.Backup) {
	newest := map[string]time.Time{}
	for _, rivals := range claims {
		c, err := catalog.Choose(rivals, at)
		if r.fail(err); err != nil {
			continue
		}
		if list = append(list, c.Backup); c.Time.After(newest[c.Owner.Namespace]) {
			newest[c.Owner.Namespace] = c.Time
		}
		if !c.Skipped.IsZero() {
			r.warn(fmt.Sprintf("the backup of %s from %s is damaged, so an older one is used", c.Label(), c.Skipped.Format(time.RFC3339)))
		}
	}
	for _, b := range list {
		if lag := newest[b.Owner.Namespace].Sub(b.Time); lag > 0 {
			r.warn(fmt.Sprintf("the backup of %s is %s older than another in its namespace", b.Label(), lag))
		}
	}
	return list
}

func (s *Service) restoreOne(ctx context.Context, l *lane, b catalog.Backup, req RestoreRequest, r *Result, report func(int64)) (*record.Recoverable, error) {
	if req.DryRun {
		return nil, nil
	}
	if req.To != "" {
		return nil, l.extract(ctx, b, req)
	}
	v, isNew, err := s.restore.Restore(ctx, l.Target, b, req.Options, report)
	if err != nil {
		return nil, err
	}
	if !isNew {
		r.warn(fmt.Sprintf("volume %s of %s already exists, and keeps its present data", v.ID, b.Label()))
	} else if v.SizeBytes > b.SizeBytes {
		r.warn(fmt.Sprintf("the files of %s need more than its former size, so volume %s has %s", b.Label(), v.ID, volume.Size(v.SizeBytes).Rounded()))
	}
	made, why := v.Recoverable()
	if why != "" {
		return nil, errors.New(why)
	}
	return &made, nil
}

func (l *lane) extract(ctx context.Context, b catalog.Backup, req RestoreRequest) error {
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
	if err := l.Repository.Extract(ctx, b.Data, req.Paths, req.To); err != nil {
		return errors.Join(err, os.RemoveAll(req.To))
	}
	return nil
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
			r.warn(fmt.Sprintf("claim %s also has the volume %s: it gets the restored one only if you recreate it", o, v.ID))
		}
	}
}
