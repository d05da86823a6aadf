package retention

import (
	"cmp"
	"slices"
	"time"
)

// Rule holds the number of periods of each length that keep their newest item. Last is the number of
// newest items that are kept whatever their period.
type Rule struct{ Last, Hourly, Daily, Weekly, Monthly, Yearly int }

const day = 24 * time.Hour

// period is one length of a Rule. key returns the same number for all UTC times of one period.
type period struct {
	count   int
	longest time.Duration
	key     func(time.Time) int64
}

// periods returns the periods in use, shortest first.
func (r Rule) periods() []period {
	fixed := func(count int, d time.Duration) period {
		return period{count, d, func(t time.Time) int64 { return t.Truncate(d).Unix() }} // the zero time is a Monday
	}
	return slices.DeleteFunc([]period{
		fixed(r.Hourly, time.Hour), fixed(r.Daily, day), fixed(r.Weekly, 7*day),
		{r.Monthly, 31 * day, func(t time.Time) int64 { return int64(t.Year())*12 + int64(t.Month()) }},
		{r.Yearly, 366 * day, func(t time.Time) int64 { return int64(t.Year()) }},
	}, func(p period) bool { return p.count <= 0 })
}

// IsZero reports whether r is the zero Rule, which is never due and keeps everything.
func (r Rule) IsZero() bool { return r == Rule{} }

// Interval returns an upper bound of the rule's shortest period, or 0 if it has no period.
func (r Rule) Interval() time.Duration {
	if list := r.periods(); len(list) > 0 {
		return list[0].longest
	}
	return 0
}

// IsDue reports whether last is zero, or in another period than now. That includes a future period,
// so that an item from a wrong clock cannot stop a schedule.
func (r Rule) IsDue(last, now time.Time) bool {
	return slices.ContainsFunc(r.periods(), func(p period) bool { return last.IsZero() || p.key(last.UTC()) != p.key(now.UTC()) })
}

// Keep reports for each item whether the rule keeps it. The times must be in the order of creation,
// oldest first. Only that order decides which item is newer, because a clock can jump.
//
// Periods without an item do not count, so an outage expires nothing. The newest item is always kept.
func (r Rule) Keep(times []time.Time) []bool {
	keep := make([]bool, len(times))
	for i := range keep {
		isAmongLast := len(times)-i <= max(r.Last, 1)
		keep[i] = r.IsZero() || isAmongLast
	}
	for _, p := range r.periods() {
		seen := map[int64]bool{}
		for i := len(times) - 1; i >= 0 && len(seen) < p.count; i-- {
			if key := p.key(times[i].UTC()); !seen[key] {
				seen[key], keep[i] = true, true
			}
		}
	}
	return keep
}

// AtLeast returns the rule that keeps all that r or other keeps. A zero rule adds nothing.
func (r Rule) AtLeast(other Rule) Rule {
	return Rule{
		Last: max(r.Last, other.Last), Hourly: max(r.Hourly, other.Hourly), Daily: max(r.Daily, other.Daily),
		Weekly: max(r.Weekly, other.Weekly), Monthly: max(r.Monthly, other.Monthly), Yearly: max(r.Yearly, other.Yearly),
	}
}

// Reach returns an upper bound of the time that the rule covers if each period has an item. It is 0 without a period.
func (r Rule) Reach() (longest time.Duration) {
	for _, p := range r.periods() {
		longest = max(longest, p.reach())
	}
	return longest
}

// IsFilledSince reports whether the items after a time fill all periods of the rule's longest kind.
func (r Rule) IsFilledSince(since time.Time, times []time.Time) bool {
	periods := r.periods()
	if len(periods) == 0 {
		return false
	}
	p := slices.MaxFunc(periods, func(a, b period) int { return cmp.Compare(a.reach(), b.reach()) })
	filled := map[int64]bool{}
	for _, t := range times {
		if t.After(since) {
			filled[p.key(t.UTC())] = true
		}
	}
	return len(filled) >= p.count
}

func (p period) reach() time.Duration {
	const forEver = 200 * 366 * day // a time.Duration overflows after 292 years
	return min(time.Duration(p.count), forEver/p.longest) * p.longest
}
