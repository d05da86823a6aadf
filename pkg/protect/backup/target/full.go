package target

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

// voidTag precedes the ID of a notice that no longer counts. It is part of the stored format.
const voidTag = "void="

// VoidNotices lets the next prune discard all unfinished uploads, because none can finish in a full target.
// If the target refuses even this record, it applies only to this process.
func (t *Target) VoidNotices(ctx context.Context, now time.Time) error {
	notices, err := t.notices(ctx)
	var tags []string
	void := voidedBy(notices)
	for _, s := range notices {
		if !slices.Contains(void, s.ID) && len(readNotice(s, now, noticeLife)) > 0 {
			void, tags = append(void, s.ID), append(tags, voidTag+s.ID)
		}
	}
	if err == nil && len(tags) > 0 {
		t.void.Store(&void)
		err = t.saveNotice(ctx, now, tags)
	}
	if err != nil {
		return fmt.Errorf("cannot record that backup target %s is full: %w", t.Name, err)
	}
	return nil
}

// voidAmong returns the IDs of the notices that another notice or this process has voided.
func (t *Target) voidAmong(notices []restic.Snapshot) []string {
	if own := t.void.Load(); own != nil {
		return append(voidedBy(notices), *own...)
	}
	return voidedBy(notices)
}

func voidedBy(notices []restic.Snapshot) (ids []string) {
	for _, s := range notices {
		for _, tag := range s.Tags {
			if id, ok := strings.CutPrefix(tag, voidTag); ok {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
