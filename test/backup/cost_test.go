//go:build guest && long

package backup

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

func TestProcesses(t *testing.T) {
	h := newHost(t, newStore(t))
	var counts []int
	created := 0
	for _, volumes := range []int{20, 200} {
		for ; created < volumes; created++ {
			h.create(fmt.Sprint("v", created), "nfs", mib, fmt.Sprint("csi.storage.k8s.io/pvc/namespace=n", created/10))
		}
		h.backup("run", volumes)
		children, err := realdaemon.WatchChildren(h.daemon.PID())
		check(t, err)
		var runs []int
		for range 5 { // the daemon's own work can overlap with a run
			h.backup("run", volumes)
			direct, others, err := children.Take(t.Context())
			check(t, err)
			runs = append(runs, len(direct)+len(others))
		}
		check(t, children.Close())
		t.Logf("%d idle volumes: %d processes", volumes, runs)
		counts = append(counts, slices.Min(runs))
	}
	if counts[0] != counts[1] || counts[0] == 0 {
		t.Errorf("the numbers of processes are %d", counts)
	}
}

func TestMemory(t *testing.T) {
	h := newHost(t, newStore(t))
	var peaks []int
	for _, size := range []int64{8 * mib, 128 * mib} {
		c := h.create(fmt.Sprint("v", size), "block", size)
		check(t, writeAt(c.path(), 0, slices.Repeat(random(mib), int(size/mib))))
		h.backup("run shop/"+c.name, 1)
		c.wantBackup(h.content(c.path()))
		kib, err := strconv.Atoi(strings.Fields(h.sh("grep", "VmHWM", fmt.Sprintf("/proc/%d/status", h.daemon.PID())))[1])
		check(t, err)
		t.Logf("after a volume of %d MiB, the daemon's peak is %d KiB", size/mib, kib)
		peaks = append(peaks, kib<<10)
	}
	if peaks[1] > peaks[0]+16*mib {
		t.Error("the daemon's memory grows with the volume")
	}
}

// laps has the seconds of each round, by step and program.
type laps map[string][]float64

// race replaces the volume's data, and times its backup and restore by Tarn and by restic alone.
func (c *claim) race(volumeBytes int64, dataBytes int, times laps) {
	bare := &host{T: c.T, pool: c.pool, target: newStore(c.T)}
	spare := c.create("spare", c.kind, volumeBytes, "backup=none", "backups=none")
	from, to := c.path(), spare.path()
	save, restore := "restic backup --no-cache --stdin <"+from, "restic dump --no-cache latest /stdin >"+to
	if c.kind == "nfs" {
		save, restore = "restic backup --no-cache "+from, "restic restore --no-cache latest --sparse --target "+to
		for i, data := range slices.Collect(slices.Chunk(random(dataBytes), changeBytes)) {
			check(c, os.WriteFile(fmt.Sprint(from, "/", i), data, 0o644))
		}
	} else {
		check(c, writeAt(from, 0, random(dataBytes)))
	}
	measure := func(name string, step func()) {
		c.sh("zpool", "sync", c.pool.Name)
		began := time.Now()
		step()
		c.sh("zpool", "sync", c.pool.Name)
		times[name] = append(times[name], time.Since(began).Seconds())
	}
	var saved, restored backup.Row
	measure("backup alone", func() { bare.follow(save) })
	measure("backup", func() { saved = c.backup("run shop/"+c.name, 1)[0] })
	measure("restore alone", func() { bare.follow(restore) })
	measure("restore", func() { restored = c.backup("restore --as trial/ shop/"+c.name, 1)[0] })
	if saved.Unchanged {
		c.Fatal("the volume was not read")
	}
	c.from(restored).remove()
	spare.remove()
}

// The repositories are local, because a server would add the same time to both sides.
// Other work can only add time, so the fastest round of each step counts.
func TestSpeed(t *testing.T) {
	const size, rounds, limit = 32 * mib, 3, 1.15
	h := newHost(t, newStore(t))
	for kind, room := range map[string]int64{"nfs": 1 << 30, "block": mib} {
		small, large := h.create(kind+"-empty", kind, room), h.create(kind, kind, room+size)
		h.rows("run") // leaves nothing to the schedule
		empty, full := laps{}, laps{}
		for range rounds {
			small.race(room, 8, empty) // an unchanged volume would not be read
			large.race(room+size, size, full)
		}
		net := func(step string) float64 { return slices.Min(full[step]) - slices.Min(empty[step]) }
		for _, step := range []string{"backup", "restore"} {
			tarn, alone := net(step), net(step+" alone")
			t.Logf("%s %s: Tarn %.2f - %.2f s, restic %.2f - %.2f s, ratio %.2f", kind, step, full[step], empty[step], full[step+" alone"], empty[step+" alone"], tarn/alone)
			if tarn <= 0 || tarn > limit*alone {
				t.Errorf("want a ratio between 0 and %.2f", limit)
			}
		}
	}
}
