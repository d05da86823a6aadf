package catalog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/retention"
)

// randomContents has three volumes with shared receipts, idle and failed runs, a wrong clock, damage and duplicates.
// Each volume also has the data of a running backup, with its UUID as the ID. order lists the backups as they were made.
func randomContents(random *rand.Rand) (c Contents, order map[string][]string) {
	c = Contents{Data: map[string][]string{"untagged": {DataTag, uuidTag + "a"}}, Receipts: map[string]Receipt{}}
	order, last, v := map[string][]string{}, map[string]Backup{}, &Verification{Serial: 2, Replaces: []string{"was verified"}}
	newID := func() string {
		id := fmt.Sprint(random.Uint64())
		if random.IntN(8) == 0 {
			v.Damaged = append(v.Damaged, id)
		}
		return id
	}
	for range 1 + random.IntN(12) {
		var r Receipt
		for _, uuid := range []string{"a", "b", "c"}[random.IntN(3):] {
			b := last[uuid]
			b.UUID, b.Time = uuid, noon.Add(time.Duration(random.IntN(200))*time.Hour)
			b.Serial, b.Policy.Backups = NextSerial(b.Serial, b.Time), retention.Rule{Last: random.IntN(3), Daily: 1 + random.IntN(3)}
			if b.Data == "" || random.IntN(2) == 0 {
				b.Data = newID()
				c.Data[b.Data] = b.Tags()
			}
			if random.IntN(5) > 0 {
				last[uuid], r.Backups, order[uuid] = b, append(r.Backups, b), append(order[uuid], b.ID())
			}
			c.Data[uuid] = Backup{UUID: uuid, Serial: last[uuid].Serial + 1}.Tags()
		}
		for range 1 + random.IntN(2) {
			c.Receipts[newID()] = r
		}
	}
	c.Receipts["verified"], c.Receipts["was verified"] = Receipt{Verification: v}, Receipt{Verification: &Verification{Serial: 1}}
	return c, order
}

func idsOf(list []Entry) (ids []string) {
	for _, e := range list {
		ids = append(ids, e.ID())
	}
	return ids
}

// statesOf returns the catalog before a removal, and after each of its changes.
func statesOf(t *testing.T, random *rand.Rand, c *Catalog, ids []string) []*Catalog {
	plan, err := c.Remove(ids, false)
	must(t, err)
	states := []*Catalog{c}
	change := func(apply func(Contents)) {
		next := Contents{Data: maps.Clone(c.Data), Receipts: maps.Clone(c.Receipts)}
		apply(next)
		c = New(next)
		states = append(states, c)
	}
	for _, r := range plan.Save {
		change(func(c Contents) { c.Receipts[fmt.Sprint(random.Uint64())] = r })
	}
	if id := fmt.Sprint(random.Uint64()); len(plan.LastData) > 0 {
		change(func(c Contents) { c.Receipts[id] = Receipt{Removing: plan.LastData} })
		plan.Announcements = append(plan.Announcements, id)
	}
	for _, batch := range [][]string{plan.LastData, plan.Receipts, slices.Concat(plan.OlderData, plan.Announcements)} {
		for _, i := range random.Perm(len(batch)) {
			change(func(c Contents) { delete(c.Data, batch[i]); delete(c.Receipts, batch[i]) })
		}
	}
	return states
}

func TestRemovalCanBeInterruptedAndHarmsNoOtherBackup(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		contents, _ := randomContents(random)
		c := New(contents)
		removed := slices.DeleteFunc(slices.Concat(c.All()...), func(Entry) bool { return random.IntN(2) == 0 })
		ids := idsOf(removed)
		others := func(c *Catalog) map[string]Entry {
			found := map[string]Entry{}
			for _, e := range slices.Concat(c.All()...) {
				if id := e.ID(); !slices.Contains(ids, id) && c.Data[e.Data] != nil {
					found[id] = e
				}
			}
			return found
		}
		states, want := statesOf(t, random, c, ids), others(c)
		states = append(states, statesOf(t, random, states[random.IntN(len(states))], ids)...)
		for i, s := range states {
			if !reflect.DeepEqual(others(s), want) || s.Verification.Serial != 2 || slices.ContainsFunc(s.All(), s.lacksData) {
				t.Fatalf("seed %d: change %d harms another backup or the verification, or looks like damage", seed, i)
			}
		}
		end := states[len(states)-1]
		left := slices.Concat(end.All()...)
		if len(left) != len(want) || len(statesOf(t, random, end, nil)) > 1 || end.Receipts["was verified"].Verification != nil {
			t.Fatalf("seed %d: the removal is incomplete", seed)
		}
		for id := range end.Receipts {
			if slices.Contains(c.Verification.Damaged, id) {
				t.Fatalf("seed %d: the damaged receipt %s is left", seed, id)
			}
		}
		for _, e := range removed {
			if end.Data[e.Data] != nil && !slices.ContainsFunc(left, func(other Entry) bool { return other.Data == e.Data }) {
				t.Fatalf("seed %d: the data %s is left", seed, e.Data)
			}
		}
		for id, uuid := range map[string]string{"a": "a", "b": "b", "c": "c", "untagged": "a"} {
			if isForgotten := len(c.Of(uuid)) > 0 && len(end.Of(uuid)) == 0; c.Data[id] != nil && (end.Data[id] == nil) != isForgotten {
				t.Fatalf("seed %d: the data %s has no receipt, and must end exactly with the last backup of its volume", seed, id)
			}
		}
	}
}

func TestNeitherClockNorDamageExpiresASoundBackup(t *testing.T) {
	for seed := range uint64(300) {
		contents, order := randomContents(rand.New(rand.NewPCG(seed, 1)))
		for _, s := range New(contents).All() {
			if !slices.Equal(idsOf(s), order[s[0].UUID]) {
				t.Fatalf("seed %d: the backups are not in the order of their creation", seed)
			}
			expired, sound := setOf(idsOf(s.Expired())), s.Sound()
			if expired[s.Newest().ID()] || expired[sound.Newest().ID()] {
				t.Fatalf("seed %d: the newest backup expires", seed)
			}
			for i := range sound {
				sound[i].Policy = s.Newest().Policy
			}
			if !slices.Equal(idsOf(Series(s.Expired()).Sound()), idsOf(sound.Expired())) {
				t.Fatalf("seed %d: damaged backups or former rules change which sound ones expire", seed)
			}
		}
	}
}

func TestLaterGenerationWins(t *testing.T) {
	c := New(Contents{Receipts: map[string]Receipt{"r": {Backups: []Backup{{Generation: 1, Serial: 5}, {Serial: 9}}}}})
	if newest := c.Of("").Newest(); newest.Generation != 1 {
		t.Errorf("the newest backup is %+v", newest)
	}
}

func TestDamagedBackupExpiresAfterItsNeighbors(t *testing.T) {
	var s Series
	for i, day := range []int{0, 0, 0, 0, 0, 0, 1, 1, 1, 1} {
		s = append(s, Entry{Backup: Backup{Serial: int64(i), Time: noon.AddDate(0, 0, day)}, Damaged: i%2 == 1})
		s[i].Policy.Backups.Daily = 2
	}
	if got, want := idsOf(s.Expired()), idsOf(Series{s[0], s[1], s[2], s[6]}); !slices.Equal(got, want) {
		t.Errorf("of %v, %v expire, want %v", idsOf(s), got, want)
	}
}

func TestTheLastBackupBeforeAPromotionStaysForAMonth(t *testing.T) {
	entry := func(generation uint64, day int64) Entry {
		b := Backup{Generation: generation, Serial: day, Time: time.Unix(day*86400, 0)}
		b.Policy.Backups.Daily = 1
		return Entry{Backup: b}
	}
	for today, want := range map[int64]int{29: 1, 33: 2} {
		if got := (Series{entry(1, 1), entry(1, 2), entry(2, today)}).Expired(); len(got) != want || got[0].Serial != 1 {
			t.Errorf("on day %d, these backups expire: %+v", today, got)
		}
	}
}
