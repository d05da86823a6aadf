package catalog

import (
	"fmt"
	"slices"
	"time"
)

// An audit is a backup that reads all allocated data of a disk, and compares it with the backup that the changed ranges
// would have given. This file has the rules for when it runs, and for what follows from a mismatch.

const (
	auditInterval = 30 * 24 * time.Hour
	// probation is the time for which a mismatch is a problem, and each backup of its disk is an audit.
	probation = 7 * 24 * time.Hour
)

// Audits has the results of a disk's audits. Each backup repeats them, because retention removes the audit itself.
type Audits struct {
	Last       time.Time  `json:"last,omitzero"`
	Mismatches []Mismatch `json:"mismatches,omitempty"`
}

// Mismatch records an audit that has found changes which ZFS had not reported.
type Mismatch struct {
	Time     time.Time `json:"time"`
	Segments int       `json:"segments"`
	// FullReads bounds Segments.FullRead of the incremental backups that may be wrong.
	FullReads Span `json:"fullReads"`
}

func (m Mismatch) isRecent(now time.Time) bool { return now.Sub(m.Time).Abs() < probation }

func (m Mismatch) affects(e Entry) bool {
	return e.Segments.IsIncremental && !e.Segments.FullRead.Before(m.FullReads.From) && !e.Segments.FullRead.After(m.FullReads.To)
}

// IsAuditDue reports whether the last full read is too old for an incremental backup.
func (s Segments) IsAuditDue(now time.Time) bool { return now.Sub(s.FullRead).Abs() >= auditInterval }

// HasRecentMismatch reports whether the changed ranges of the disk are still distrusted.
func (a Audits) HasRecentMismatch(now time.Time) bool {
	return slices.ContainsFunc(a.Mismatches, func(m Mismatch) bool { return m.isRecent(now) })
}

// With returns the results after another audit, which has found that an incremental backup from parent would have missed
// some segments, or none.
func (a Audits) With(now time.Time, parent Segments, missed int) Audits {
	if missed > 0 {
		from := slices.MinFunc([]time.Time{a.Last, parent.FullRead}, time.Time.Compare) // the clock may have been set back
		a.Mismatches = append(slices.Clip(a.Mismatches), Mismatch{now, missed, Span{from, parent.FullRead}})
	}
	a.Last = now
	return a
}

// Audits returns the results that the volume's next backup must repeat.
func (s Series) Audits(now time.Time) Audits {
	a := Audits{Last: s.Newest().Audits.Last}
	for _, m := range s.mismatches() {
		if m.isRecent(now) || slices.ContainsFunc(s, m.affects) {
			a.Mismatches = append(a.Mismatches, m)
		}
	}
	return a
}

func (s Series) mismatches() (list []Mismatch) {
	for _, e := range s {
		for _, m := range e.Audits.Mismatches {
			if !slices.Contains(list, m) {
				list = append(list, m)
			}
		}
	}
	return list
}

func (s Series) markSuspects() {
	for _, m := range s.mismatches() {
		for i := range s {
			s[i].Suspect = s[i].Suspect || m.affects(s[i])
		}
	}
}

// IsSuspect returns Entry.Suspect for a backup.
func (c *Catalog) IsSuspect(b Backup) bool {
	return slices.ContainsFunc(c.series[b.UUID], func(e Entry) bool { return e.Suspect && e.Data == b.Data })
}

// Suspicion returns the warning for the restore of a suspect backup, or "".
func (e Entry) Suspicion() string {
	if !e.Suspect {
		return ""
	}
	return fmt.Sprintf("the backup of %s from %s is suspect, because a later audit found changes that ZFS had not reported: check the restored data, or choose another backup",
		e.Label(), e.Time.Format(time.RFC3339))
}

// RecentMismatch describes the newest mismatch of an installation that is still a problem, or returns "".
func RecentMismatch(receipts map[string]Receipt, installation string, now time.Time) (text string) {
	for _, r := range receipts {
		for _, b := range r.Backups {
			for _, m := range b.Audits.Mismatches {
				if b.Installation == installation && m.isRecent(now) { // the texts sort by their time
					text = max(text, fmt.Sprintf("the audit of %s found changes of %s that ZFS had not reported, so earlier backups may be wrong: see `tarn backup list`, and scrub the pool",
						m.Time.Format(time.RFC3339), b.Label()))
				}
			}
		}
	}
	return text
}
