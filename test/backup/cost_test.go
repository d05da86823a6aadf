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

	"github.com/tarn-csi/tarn/test/harness"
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
		children, err := harness.WatchChildren(h.daemon.PID())
		check(t, err)
		var runs []int
		for range 3 { // the daemon's own work can overlap with a run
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

func seconds(f func()) float64 {
	began := time.Now()
	f()
	return time.Since(began).Seconds()
}

// race returns the seconds for the backup and the restore of new data, by Tarn and by restic alone.
func (h *host) race(name, kind string, size int) (tarn, alone [2]float64) {
	volumeBytes := int64(size + mib)
	if kind == "nfs" {
		volumeBytes = 1 << 30
	}
	c, bare := h.create(name, kind, volumeBytes), &host{T: h.T, pool: h.pool, target: newStore(h.T)}
	from, to := c.path(), h.create(name+"-copy", kind, volumeBytes, "backup=none", "backups=none").path()
	commands := [2]string{"restic backup --no-cache --stdin <" + from, "restic dump --no-cache latest /stdin >" + to}
	if kind == "nfs" {
		commands = [2]string{"restic backup --no-cache " + from, "restic restore --no-cache latest --sparse --target " + to}
		for i := range size / changeBytes {
			check(h, os.WriteFile(fmt.Sprint(from, "/", i), random(changeBytes), 0o644))
		}
	} else {
		check(h, writeAt(from, 0, random(size)))
	}
	flush := func() { h.sh("zpool", "sync", h.pool.Name) }
	flush()
	for i, command := range commands {
		alone[i] = seconds(func() { bare.follow(command); flush() })
	}
	tarn[0] = seconds(func() {
		if h.backup("run shop/"+name, 1)[0].Unchanged {
			h.Fatal("the schedule has read the volume first")
		}
		flush()
	})
	h.backup("run shop/"+name, 1) // waits for the schedule
	var trial *claim
	tarn[1] = seconds(func() { trial = c.from(h.backup("restore --as trial/ shop/"+name, 1)[0]); flush() })
	trial.remove()
	c.remove()
	return tarn, alone
}

// The repositories are local, because a server would add the same time to both sides.
func TestSpeed(t *testing.T) {
	const size, limit = 32 * mib, 1.15
	h := newHost(t, newStore(t))
	h.race("warm-up", "nfs", 0)
	for _, kind := range []string{"nfs", "block"} {
		tarnEmpty, aloneEmpty := h.race(kind+"-empty", kind, 0)
		tarn, alone := h.race(kind, kind, size)
		for i, step := range []string{"backup", "restore"} {
			ratio := (tarn[i] - tarnEmpty[i]) / (alone[i] - aloneEmpty[i])
			t.Logf("%s %s: Tarn %.2f - %.2f s, restic %.2f - %.2f s, ratio %.2f", kind, step, tarn[i], tarnEmpty[i], alone[i], aloneEmpty[i], ratio)
			if ratio > limit {
				t.Errorf("the ratio exceeds %.2f", limit)
			}
		}
	}
}
