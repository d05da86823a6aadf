package retention

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

var spellings = map[string]string{
	"hourly=24,daily=7":                 "hourly=24,daily=7",
	" Daily = 07 ;\nHOURLY: 24, ":       "hourly=24,daily=7",
	"keep-last=3 keepWeekly=4 months=6": "last=3,weekly=4,monthly=6",
	"years=9999,hourly=0":               "yearly=9999",
	"":                                  "", "daily": "", "7": "", "daily=-1": "", "daily=1.5": "", "daily=7d": "", "daily=10000": "",
	"last=3": "", "daily=0": "", "dayly=7": "", "daily=7,days=8": "", "daily=7weekly=4": "",
}

func TestParse(t *testing.T) {
	for text, want := range spellings {
		if r, err := Parse(text); r.String() != want || (err != nil) != (want == "") {
			t.Errorf("%q gives %q and %v, want %q", text, r, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range spellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := Parse(text)
		if (err == nil) != (r.Interval() > 0) {
			t.Fatalf("got %q and %v", r, err)
		}
		stored, _ := r.MarshalText()
		again := Rule{Last: 1}
		if err := again.UnmarshalText(stored); err != nil || again != r {
			t.Fatalf("%q returns as %q: %v", r, again, err)
		}
	})
}

func TestIsDue(t *testing.T) {
	for _, c := range []struct {
		rule      Rule
		last, now string
		want      bool
	}{
		{Rule{}, "0001-01-01T00:00:00Z", "2026-01-01T00:00:00Z", false},
		{Rule{Yearly: 1}, "0001-01-01T00:00:00Z", "2026-01-01T00:00:00Z", true},
		{Rule{Hourly: 1}, "2026-01-01T10:00:00Z", "2026-01-01T10:59:59Z", false},
		{Rule{Hourly: 1}, "2026-01-01T10:59:59Z", "2026-01-01T11:00:00Z", true},
		{Rule{Daily: 1}, "2036-01-01T10:00:00Z", "2026-01-01T10:00:00Z", true},
		{Rule{Weekly: 1}, "2025-12-29T00:00:00Z", "2026-01-04T23:59:59Z", false},
		{Rule{Weekly: 1}, "2026-01-04T23:59:59Z", "2026-01-05T00:00:00Z", true},
		{Rule{Weekly: 1, Monthly: 1}, "2025-12-29T00:00:00Z", "2026-01-01T00:00:00Z", true},
		{Rule{Monthly: 1}, "2026-01-01T00:00:00Z", "2026-02-01T01:00:00+02:00", false},
	} {
		last, errLast := time.Parse(time.RFC3339, c.last)
		now, errNow := time.Parse(time.RFC3339, c.now)
		if err := errors.Join(errLast, errNow); err != nil || c.rule.IsDue(last, now) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// isPromised restates Keep for the first of times, with the calendar's names for periods.
func isPromised(r Rule, times []time.Time) bool {
	labels := func(t time.Time) []string {
		text := t.UTC().Format(time.DateTime)
		return []string{text[:13], text[:10], fmt.Sprint(t.UTC().ISOWeek()), text[:7], text[:4]}
	}
	for i, count := range []int{r.Hourly, r.Daily, r.Weekly, r.Monthly, r.Yearly} {
		later := map[string]bool{}
		for _, t := range times[1:] {
			later[labels(t)[i]] = true
		}
		if !later[labels(times[0])[i]] && len(later) < count {
			return true
		}
	}
	return r == Rule{} || len(times) <= r.Last
}

func TestKeepMatchesItsDefinition(t *testing.T) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("TARN_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		var r Rule
		for _, count := range r.counts() {
			*count = random.IntN(2) * random.IntN(6)
		}
		now := time.Date(2026, 12, 20, 0, 0, 0, 0, time.FixedZone("India", 19800))
		var all, pruned, want []time.Time
		for range random.IntN(30) {
			step := time.Minute << random.IntN(19)
			now = now.Add(time.Duration(random.Int64N(int64(step))) - step/5)
			all, pruned = append(all, now), kept(r, append(pruned, now))
		}
		for i := range all {
			if isPromised(r, all[i:]) {
				want = append(want, all[i])
			}
		}
		if atOnce := kept(r, all); !slices.Equal(atOnce, want) || !slices.Equal(pruned, want) {
			t.Fatalf("TARN_SEED=%d: %q keeps\n%v at once, and\n%v step by step, want\n%v", seed, r, atOnce, pruned, want)
		}
	}
}

func kept(r Rule, times []time.Time) (list []time.Time) {
	for i, keep := range r.Keep(times) {
		if keep {
			list = append(list, times[i])
		}
	}
	return list
}
