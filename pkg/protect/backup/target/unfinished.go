package target

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

// A notice is a restic snapshot whose tags list unfinished uploads. It has no other content, so one listing
// reads all notices. These names are part of the stored format.
const (
	noticeTag = "tarn-unfinished"
	uploadTag = "upload="
	timeTag   = "time="

	// noticeInterval is the age at which Announce renews a notice.
	noticeInterval = day
	// noticeLife is the age at which a notice expires, so that a lost host does not block prunes indefinitely.
	noticeLife = week
)

// ErrUnfinished is wrapped by the error of a prune that has to wait.
var ErrUnfinished = errors.New("an upload is unfinished")

// Upload identifies the data that a volume has sent since its last backup. No snapshot uses that data yet, so
// restic would prune it.
type Upload struct {
	UUID string
	// After is the serial of the volume's last backup, or 0.
	After int64
	// PoolGUID and Dataset identify the volume's host.
	PoolGUID, Dataset string
}

func (u Upload) tag() string {
	return fmt.Sprintf("%s%s %d %s %s", uploadTag, u.UUID, u.After, u.PoolGUID, u.Dataset)
}

// hasFinished reads the receipts themselves, because the volume can belong to another installation.
func (u Upload) hasFinished(c *catalog.Catalog) bool {
	for _, r := range c.Receipts {
		if slices.ContainsFunc(r.Backups, func(b catalog.Backup) bool { return b.UUID == u.UUID && b.Serial > u.After }) {
			return true
		}
	}
	return false
}

// readNotice returns the uploads of a notice, unless it has reached an age.
func readNotice(s restic.Snapshot, now time.Time, maxAge time.Duration) (uploads []Upload) {
	isRecent := false
	for _, tag := range s.Tags {
		if text, ok := strings.CutPrefix(tag, timeTag); ok {
			at, err := time.Parse(time.RFC3339, text)
			isRecent = err == nil && now.Sub(at).Abs() < maxAge
		}
		text, ok := strings.CutPrefix(tag, uploadTag)
		if fields := strings.SplitN(text, " ", 4); ok && len(fields) == 4 {
			if after, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
				uploads = append(uploads, Upload{fields[0], after, fields[2], fields[3]})
			}
		}
	}
	if !isRecent {
		return nil
	}
	return uploads
}

func (t *Target) notices(ctx context.Context) ([]restic.Snapshot, error) {
	list, err := t.Repository.Snapshots(ctx, noticeTag)
	return slices.DeleteFunc(list, func(s restic.Snapshot) bool { return s.IsCorrupt }), err
}

func (t *Target) saveNotice(ctx context.Context, now time.Time, tags []string) error {
	tags = append(tags, catalog.Tag, noticeTag, timeTag+now.UTC().Format(time.RFC3339))
	_, err := t.Repository.SaveBytes(ctx, "unfinished.txt", []byte(strings.Join(tags, "\n")+"\n"), tags)
	return err
}

// Announce keeps all hosts from pruning for a week, or until the uploads have finished. It is idempotent.
func (t *Target) Announce(ctx context.Context, now time.Time, uploads ...Upload) error {
	notices, err := t.notices(ctx)
	var known []Upload
	void := t.voidAmong(notices)
	for _, s := range notices {
		if !slices.Contains(void, s.ID) {
			known = append(known, readNotice(s, now, noticeInterval)...)
		}
	}
	var tags []string
	for _, u := range uploads {
		if !slices.Contains(known, u) {
			tags = append(tags, u.tag())
		}
	}
	if err == nil && len(tags) > 0 {
		err = t.saveNotice(ctx, now, tags)
	}
	if err != nil {
		return fmt.Errorf("cannot record an unfinished upload in backup target %s: %w", t.Name, err)
	}
	return nil
}

// Prune frees the space of removed backups, unless that would discard an unfinished upload. c shows which
// uploads have finished, and isGivenUp which ones will never continue.
func (t *Target) Prune(ctx context.Context, c *catalog.Catalog, now time.Time, isGivenUp func(Upload) bool) error {
	notices, err := t.notices(ctx)
	var obsolete []string
	var unfinished error
	void := t.voidAmong(notices)
	for _, s := range notices {
		uploads := slices.DeleteFunc(readNotice(s, now, noticeLife), func(u Upload) bool { return u.hasFinished(c) || isGivenUp(u) })
		if len(uploads) == 0 || slices.Contains(void, s.ID) {
			obsolete = append(obsolete, s.ID)
		} else {
			unfinished = fmt.Errorf("%w: let the backup of %s finish, or give it up with `tarn protect --backup none` on its host", ErrUnfinished, uploads[0].Dataset)
		}
	}
	if err == nil {
		err = t.Repository.Forget(ctx, obsolete)
	}
	if unfinished != nil {
		err = errors.Join(unfinished, err)
	} else if err == nil {
		err = t.Repository.Prune(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot free the space of removed backups in target %s: %w", t.Name, err)
	}
	return nil
}
