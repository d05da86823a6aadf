package trash

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestExpiryNeedsBothClocks(t *testing.T) {
	const day = 24 * time.Hour
	deleted := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	list := []trashed{{TrashEntry: report.TrashEntry{Dataset: "a", Deleted: deleted, Expires: deleted.Add(7 * day)}}, {TrashEntry: report.TrashEntry{Dataset: "damaged"}}}
	// Each case lists readings of the wall clock since the deletion, and of the uptime. The volume
	// must expire at the last reading and not before.
	for name, readings := range map[string][][2]time.Duration{
		"a steady clock":            {{0, 0}, {7*day - 1, 7*day - 1}, {7*day + 1, 7*day + 1}},
		"a restart":                 {{6 * day, 0}, {7*day + 1, day + 1}},
		"a restart at the expiry":   {{7*day + time.Minute, 0}},
		"a jump ahead":              {{0, 0}, {900 * day, day}, {905 * day, 6 * day}, {906 * day, 7 * day}},
		"a jump to just the expiry": {{0, 0}, {7*day + 1, day}, {14 * day, 7 * day}},
		"a jump ahead and back":     {{0, 0}, {900 * day, day}, {2 * day, 2 * day}, {7*day + 1, 7*day + 1}},
		"a start far ahead":         {{900 * day, 0}, {906 * day, 6 * day}, {907 * day, 7 * day}},
		"a start far behind":        {{-9000 * day, 0}, {day, day}, {7*day + 1, 7*day + 1}},
		"a jump back":               {{0, 0}, {day, 8 * day}, {7*day + 1, 14 * day}},
	} {
		var clock expiryClock
		for i, r := range readings {
			want := 0
			if i == len(readings)-1 {
				want = 1
			}
			expired, postponed := clock.check(list, instant{deleted.Add(r[0]), r[1]})
			if len(expired) != want || (len(postponed) == 1) != (i == 0 && r[0] == 900*day) {
				t.Errorf("%s, reading %d: %d volumes expired and %d are postponed", name, i, len(expired), len(postponed))
			}
		}
	}
}
