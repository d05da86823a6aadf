package schedule_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// oracle predicts the snapshots of one volume. It shares no code with package retention: it names each
// period as a calendar would, and keeps a queue of the latest periods of each length.
type oracle struct {
	counts map[string]int
	queues map[string][]time.Time
	// newest is the last snapshot, and checked is the last pass of the running daemon.
	newest, checked time.Time
	isChanged       bool
}

func periodOf(length string, t time.Time) string {
	if length == "weekly" {
		return fmt.Sprint(t.ISOWeek())
	}
	return t.Format(map[string]string{"last": time.DateTime, "hourly": "2006-01-02 15", "daily": time.DateOnly, "monthly": "2006-01", "yearly": "2006"}[length])
}

func (o *oracle) isSamePeriod(a, b time.Time) bool {
	for length := range o.counts {
		if length != "last" && periodOf(length, a) != periodOf(length, b) {
			return false
		}
	}
	return true
}

func (o *oracle) check(now time.Time) {
	if o.isSamePeriod(o.checked, now) {
		return
	}
	if o.checked = now; !o.isChanged || o.isSamePeriod(o.newest, now) {
		return
	}
	o.newest, o.isChanged = now, false
	for length, count := range o.counts {
		queue := append(slices.DeleteFunc(o.queues[length], func(t time.Time) bool { return periodOf(length, t) == periodOf(length, now) }), now)
		o.queues[length] = queue[max(0, len(queue)-count):]
	}
}

func (o *oracle) datasets(name string) []string {
	list := []string{name}
	for _, queue := range o.queues {
		for _, t := range queue {
			list = append(list, name+"@tarn-auto."+t.Format(time.RFC3339))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

func TestAYearWithClockJumpsAndOutages(t *testing.T) {
	const day = 24 * time.Hour
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("TARN_SEED"), "1"), 10, 64)
	rig.Must(t, err)
	random, h := rand.New(rand.NewPCG(seed, 0)), newHost(t)
	var oracles []*oracle
	for i, counts := range []map[string]int{{"hourly": 6, "daily": 7, "monthly": 12}, {"last": 3, "weekly": 4, "yearly": 2}, {"daily": 5}} {
		oracles = append(oracles, &oracle{counts: counts, queues: map[string][]time.Time{}, isChanged: true})
		h.create(request(strconv.Itoa(i), strings.Trim(fmt.Sprint(counts)[len("map"):], "[]")))
	}
	skews := []time.Duration{0, 0, 0, 0, -90 * time.Minute, 5 * time.Hour, -3 * day, 40 * day, -20000 * day, 3650 * day}
	var skew time.Duration
	seen := map[time.Time]bool{}
	for elapsed := time.Duration(0); elapsed < 366*day; elapsed += time.Duration(1+random.IntN(7200)) * time.Second {
		switch event := random.IntN(400); {
		case event < 4:
			skew = skews[random.IntN(len(skews))]
		case event < 8:
			elapsed += []time.Duration{0, 0, 7 * time.Hour, 9 * day}[event-4]
			h.Start()
			for _, o := range oracles {
				o.checked = time.Time{}
			}
		}
		now := start.Add(elapsed + skew)
		if seen[now] {
			continue // ZFS would refuse the name until the retry
		}
		seen[now] = true
		var want []string
		for i, o := range oracles {
			if random.IntN([]int{2, 5, 80}[i]) == 0 {
				rig.Must(t, h.Pool.Write(rig.Parent+"/"+strconv.Itoa(i), 512))
				o.isChanged = true
			}
			o.check(now)
			want = append(want, o.datasets(strconv.Itoa(i))...)
		}
		h.check(now.In(time.FixedZone("India", 19800)))
		if h.WantDatasets(want...); t.Failed() {
			t.Fatalf("TARN_SEED=%d fails at %v", seed, now)
		}
	}
}
