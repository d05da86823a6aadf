package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// promise models the manual's rules for one volume with calendar names, without the package retention.
type promise struct {
	name, text string
	last       int
	periods    map[string]int
	// kept has the newest backup first.
	kept []state
	// fullRead is the time of the last backup that has read everything, as each one of an image does.
	fullRead time.Time
	isImage  bool
}

type state struct {
	time time.Time
	text string
}

func periodOf(unit string, t time.Time) string {
	if unit == "weekly" {
		return fmt.Sprint(t.ISOWeek())
	}
	return t.Format(map[string]string{"hourly": "2006-01-02 15", "daily": "2006-01-02", "monthly": "2006-01", "yearly": "2006"}[unit])
}

// advance adds a backup if one is due, and reports whether that has to read the volume.
func (p *promise) advance(now time.Time) (isRead bool) {
	isDue := len(p.kept) == 0
	for unit := range p.periods {
		isDue = isDue || periodOf(unit, now) != periodOf(unit, p.kept[0].time)
	}
	if !isDue {
		return false
	}
	isFull := now.Sub(p.fullRead).Abs() >= 30*day
	if isRead = isFull || p.kept[0].text != p.text; isFull || isRead && p.isImage {
		p.fullRead = now
	}
	all, filled := append([]state{{now, p.text}}, p.kept...), map[string][]string{}
	p.kept = nil
	for i, s := range all {
		isKept := i < p.last
		for unit, count := range p.periods {
			if period := periodOf(unit, s.time); len(filled[unit]) < count && !slices.Contains(filled[unit], period) {
				filled[unit], isKept = append(filled[unit], period), true
			}
		}
		if isKept {
			p.kept = append(p.kept, s)
		}
	}
	return isRead
}

func TestYearKeepsExactlyWhatWasPromised(t *testing.T) {
	h, random := newHost(t), rand.New(rand.NewPCG(1, 2))
	h.create("a", nfs)
	h.create("b", iscsi, "backups", "weekly=2,yearly=2")
	h.create("c", nfs, "backups", "hourly=4,monthly=2")
	promises := []*promise{
		{name: "a", text: "a1", last: 3, periods: map[string]int{"daily": 7, "weekly": 4, "monthly": 6}},
		{name: "b", text: "b1", isImage: true, periods: map[string]int{"weekly": 2, "yearly": 2}},
		{name: "c", text: "c1", periods: map[string]int{"hourly": 4, "monthly": 2}}, // never changes
	}
	skews := []time.Duration{0, 0, 0, -3 * day, 40 * day, -3650 * day, 3650 * day}
	var skew time.Duration
	reads := 0
	for i, now := 1, monday; now.Before(monday.AddDate(1, 0, 0)); i++ {
		now = now.Add(time.Duration(1+random.IntN(20)) * time.Hour)
		if i%23 == 0 {
			skew = skews[i/23%len(skews)]
		}
		if i%150 == 0 {
			now = now.Add(12 * day)
			h.restart()
		}
		if p := promises[random.IntN(2)]; random.IntN(2) == 0 {
			p.text = fmt.Sprint(p.name, "-", i)
			h.write(p.name, p.text)
		}
		isDown := i%70 > 60
		if isDown {
			h.repo.Fail("list", errNetwork)
		}
		h.step(now.Add(skew).Sub(h.now))
		if clear(h.repo.Hooks); isDown {
			h.wantStatus("network", "", "")
			continue
		}
		var got, want []state
		for _, p := range promises {
			if p.advance(h.now) {
				reads++
			}
			for _, s := range slices.Backward(p.kept) {
				want = append(want, s)
			}
		}
		for _, b := range h.list().ok().Backups {
			got = append(got, state{b.Time, h.repo.Stored[b.Data].Content})
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d at %s keeps\n%v, want\n%v", i, h.now, got, want)
		}
		h.wantCalls("read", reads)
		h.wantStatus("", "", "")
	}
	h.wantTidy()
}

func TestQuarterVerifiesAllData(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "yearly=1")
	for range 12*7 - 1 {
		h.step(day)
	}
	h.wantCalls("check", 12)
	h.wantCalls("prune", 12)
	for part := range 12 {
		wantEqual(t, fmt.Sprint(part+1, " is among ", h.repo.Subsets), slices.Contains(h.repo.Subsets, fmt.Sprint(part+1, "/12")), true)
	}
}

func TestScheduleWithoutWorkStartsNoCommand(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.step(0)
	h.step(time.Hour)
	h.now = monday.Add(day - time.Second)
	h.WantCommands("the schedule", 0, func() { h.schedule.step(t.Context()) })
}

func TestFailuresAreRetriedWithPauses(t *testing.T) {
	for _, c := range []struct {
		verb, failure, retention string
		attempts                 int
		pause                    time.Duration
	}{
		{"read", "network", "", 7, maxPause}, {"forget", "", "network", 7, maxPause}, {"check", "", "network", 1, upkeepPause}, {"prune", "", "network", 1, upkeepPause},
	} {
		t.Run(c.verb, func(t *testing.T) {
			h := withTwoBackups(t, nfs)
			h.write("a", "a3")
			h.repo.Fail(c.verb, errNetwork)
			clear(h.repo.Calls)
			h.step(day)
			for range 120 {
				h.step(time.Minute)
				h.wantStatus(c.failure, c.retention, "")
			}
			h.wantCalls(c.verb, c.attempts)
			clear(h.repo.Hooks)
			h.step(c.pause)
			h.wantStatus("", "", "")
			h.wantSaved("a2 a3")
		})
	}
}

func TestHeldLeftoverIsSweptLater(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	var release func()
	h.repo.During("read", func(context.Context) (err error) { release, err = h.Pool.HoldSnapshot(h.zfs.Opened); return err })
	h.step(0)
	h.step(tick)
	h.WantCommands("the next step", 0, func() { h.schedule.step(t.Context()) })
	release()
	h.step(time.Minute)
	h.wantTidy()
}

func TestScheduleEndsWithItsContext(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	rig.Must(t, h.Reconcile(t.Context()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wait := h.interrupt("read", func() error { cancel(); return nil })
	h.backups.Run(ctx)
	wait()
	h.wantSaved("")
	h.wantTidy()
}

func TestLockOfAnotherHostsUploadIsAProblemOnlyAfterAWeek(t *testing.T) {
	for _, verb := range []string{"forget", "prune"} {
		h := newHost(t)
		h.create("a", nfs, "backups", "daily=1")
		h.step(0)
		h.write("a", "a2")
		h.repo.Fail(verb, restic.ErrLocked)
		h.step(day)
		h.wantStatus("", "", "")
		h.step(maxPostponement)
		h.wantStatus("", "locked", "")
		clear(h.repo.Hooks)
		h.step(day)
		h.wantStatus("", "", "")
		h.wantSaved("a2")
	}
}

func TestIncompleteVolumeCausesNoConstantListings(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.repo.Unreadable = lacking("/deep")
	h.step(0)
	h.step(firstPause)
	clear(h.repo.Calls)
	for range 23 {
		h.step(time.Hour)
	}
	h.wantCalls("list", 0)
	h.step(time.Hour - firstPause)
	h.wantCalls("read", 1)
}
