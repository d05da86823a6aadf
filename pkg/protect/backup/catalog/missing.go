package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// IsComplete reports whether the backup has all files of its snapshot.
func (b Backup) IsComplete() bool { return b.Missing.IsZero() }

// CheckComplete returns an error that names the missing files, if there are any.
func (b Backup) CheckComplete() error {
	if b.IsComplete() {
		return nil
	}
	return fmt.Errorf("the backup of %s from %s lacks %s", b.Label(), b.Time.Format(time.RFC3339), b.Missing)
}

// Undamaged omits the damaged backups. Unlike Sound, it keeps the incomplete ones.
func (s Series) Undamaged() Series {
	return slices.DeleteFunc(slices.Clone(s), func(e Entry) bool { return e.Damaged })
}

// Incomplete returns the text of CheckComplete for each volume whose newest backup lacks files, by the volume's UUID.
func Incomplete(receipts map[string]Receipt) map[string]string {
	texts := map[string]string{}
	for uuid, b := range newestBackups(receipts) {
		if err := b.CheckComplete(); err != nil {
			texts[uuid] = err.Error()
		}
	}
	return texts
}

func newestBackups(receipts map[string]Receipt) map[string]*Backup {
	newest := map[string]*Backup{}
	for _, r := range receipts {
		for i := range r.Backups {
			b := &r.Backups[i]
			if last := newest[b.UUID]; last == nil || cmp.Or(cmp.Compare(b.Generation, last.Generation), cmp.Compare(b.Serial, last.Serial)) > 0 {
				newest[b.UUID] = b
			}
		}
	}
	return newest
}

func partition(list []Backup) (complete, incomplete []Backup) {
	for _, b := range list {
		if b.IsComplete() {
			complete = append(complete, b)
		} else {
			incomplete = append(incomplete, b)
		}
	}
	return complete, incomplete
}
