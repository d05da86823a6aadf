package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Parts is the number of weekly verifications that together download a whole repository.
const Parts = 12

// Subset returns restic's name for one of the Parts, which count from zero.
func Subset(part int64) string { return fmt.Sprintf("%d/%d", part+1, Parts) }

// AddRead records that a verification has begun to download a subset, or with "" all data. restic picks any other
// subset than one of the Parts at random, so that counts for nothing.
func (v *Verification) AddRead(subset string, began time.Time) {
	for part := range int64(Parts) {
		if subset == "" || subset == Subset(part) {
			v.Read[part] = began.UTC()
		}
	}
}

func (v *Verification) mergeReads(other Verification) {
	for part, began := range other.Read {
		if began.After(v.Read[part]) {
			v.Read[part] = began
		}
	}
}

// UploadTime returns when the backup's data was complete in the repository.
func (b Backup) UploadTime() time.Time { return cmp.Or(b.Uploaded, b.Time) }

// ReadBack returns the time since which verifications have downloaded all data of a backup, and found it sound. It
// returns the zero time if they have not. A prune can move a piece to another part, but verifies that piece too.
func (c *Catalog) ReadBack(e Entry) time.Time {
	since := slices.MinFunc(c.Verification.Read[:], time.Time.Compare)
	if e.Damaged || c.Verification.Unrepaired != "" || e.UploadTime().After(since) {
		return time.Time{}
	}
	return since
}
