package catalog

import (
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const unreadableCause = "unreadable in the pool"

// SetGaps records the parts of a disk that the pool cannot read. The backup has zeros for those in zeroed, which make
// it incomplete. It has the others from its parent.
func (b *Backup) SetGaps(zeroed, others gaps.List) {
	b.Missing = volume.MissingOf(zeroed.Names(unreadableCause))
	b.Unreadable = volume.MissingOf(append(zeroed.Merged(), others...).Names(unreadableCause))
}

// UnreadableWarning names the parts of a disk that the pool could not read, or returns "".
func (b Backup) UnreadableWarning() string {
	if b.Unreadable.IsZero() {
		return ""
	}
	result := "has them from an earlier one"
	if !b.IsComplete() {
		result = "is incomplete"
	}
	return fmt.Sprintf("the disk of %s has lost %s, and its backup from %s %s", b.Label(), b.Unreadable, b.Time.Format(time.RFC3339), result)
}

// UnreadableDisks returns the UnreadableWarning of each volume whose newest backup has one, by the volume's UUID.
func UnreadableDisks(receipts map[string]Receipt) map[string]string {
	texts := map[string]string{}
	for uuid, b := range newestBackups(receipts) {
		if text := b.UnreadableWarning(); text != "" {
			texts[uuid] = text
		}
	}
	return texts
}
