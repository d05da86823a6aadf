package catalog

import (
	"fmt"
	"testing"
	"time"
)

func TestUpgradeSpreadsTheFullReadsOverAMonth(t *testing.T) {
	const volumes, day = 300, 24 * time.Hour
	upgrade, byNight := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), map[int]int{}
	for i := range volumes {
		uuid := fmt.Sprint("volume ", i)
		old := Series{{Backup: Backup{UUID: uuid, Time: upgrade.Add(-300 * day)}}, {Backup: Backup{UUID: uuid, Time: upgrade}}}
		night := 1
		for ; night <= 30 && !old.IsFullReadDue(upgrade.Add(time.Duration(night)*day)); night++ {
			next := Backup{UUID: uuid, Time: upgrade.Add(time.Duration(night) * day)}
			next.FullRead = old.LastFullRead()
			old = append(old, Entry{Backup: next})
		}
		if byNight[night]++; night > 30 || byNight[night] > volumes/10 {
			t.Fatalf("night %d has %d full reads", night, byNight[night])
		}
		if young := (Series{old[1]}); young.IsFullReadDue(upgrade.Add(29 * day)) {
			t.Fatalf("%s is due within 30 days of its first backup", uuid)
		}
	}
}
