package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Series lists the backups of one volume, oldest first.
type Series []Entry

// Newest returns the last entry, or the zero value.
func (s Series) Newest() Entry {
	if len(s) == 0 {
		return Entry{}
	}
	return s[len(s)-1]
}

// Sound omits the damaged and the incomplete backups.
func (s Series) Sound() Series {
	return slices.DeleteFunc(slices.Clone(s), func(e Entry) bool { return e.Damaged || !e.IsComplete() })
}

// Until omits the backups after a time. The zero time omits none.
//
// A backup's time is doubtful if it is before an earlier backup, before the backup from which the volume was restored, or
// before the volume got its target. The clock may then have been behind. Such a backup counts only if t is exactly its
// time, or if a later backup counts. A time in the future makes no other doubtful.
func (s Series) Until(t time.Time) Series {
	if t.IsZero() {
		return slices.Clone(s)
	}
	now, count := time.Now(), 0
	var reached time.Time
	reach := func(other time.Time) {
		if isPast := !other.After(now) || !other.After(t); isPast && other.After(reached) {
			reached = other
		}
	}
	for i, e := range s {
		reach(e.Since)
		reach(e.Use.CopyOf)
		if isCredible := !e.Time.Before(reached); isCredible && e.Time.Before(t) || e.Time.Equal(t) {
			count = i + 1
		}
		reach(e.Time)
	}
	return slices.DeleteFunc(slices.Clone(s[:count]), func(e Entry) bool { return e.Time.After(t) })
}

// changed returns the time of the first backup that has the newest data.
func (s Series) changed() (t time.Time) {
	for _, e := range slices.Backward(s) {
		if e.Content() != s.Newest().Content() {
			break
		}
		t = e.Time
	}
	return t
}

// CopyPrefix starts the name of a volume that was restored with --as.
const CopyPrefix = "restored-"

// installation returns the first name in the backups, or "".
func (s Series) installation() (name string) {
	for _, e := range s {
		name = cmp.Or(name, e.Installation)
	}
	return name
}

// byInstallation separates the installations that share a UUID, because one has a copy of the other's pool. A backup
// without a name belongs to the first name, unless another pool has made it after that name was set.
func (s Series) byInstallation() []Series {
	first, parts, namedParents := s.installation(), map[string]Series{}, map[string]bool{}
	for _, e := range s {
		name := e.Installation
		if name != "" {
			namedParents[e.Parent] = true
		} else if e.Parent == "" || len(namedParents) == 0 || namedParents[e.Parent] {
			name = first
		}
		parts[name] = append(parts[name], e)
	}
	return slices.Collect(maps.Values(parts))
}
