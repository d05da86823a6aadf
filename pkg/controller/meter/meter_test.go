package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// kernel simulates the datasets and the counters of the zpool tank.
type kernel struct {
	*testing.T
	meter *Meter

	mu       sync.Mutex
	clock    uint64
	names    map[uint64]string
	counters kstat.Pool
	listings int
	// hidden is an ID that the next reading omits.
	hidden           uint64
	readErr, listErr error
	// whileListing runs before a listing reads the datasets.
	whileListing func()
}

// simulate runs a test with a simulated clock.
func simulate(t *testing.T, test func(*kernel)) {
	synctest.Test(t, func(t *testing.T) {
		k := &kernel{T: t, names: map[uint64]string{}, counters: kstat.Pool{}, whileListing: func() {}}
		k.meter = New(Config{Pools: []record.Layout{{Name: "p", Parent: "tank/csi"}}, Counters: k.read, List: k.list, FirstWait: 10 * time.Second})
		k.mount(1, "tank/csi")
		test(k)
	})
}

func (k *kernel) read(string) (kstat.Pool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.readErr != nil {
		return nil, k.readErr
	}
	k.clock++
	all := maps.Clone(k.counters)
	for id, c := range all {
		c.Read = k.clock
		all[id] = c
	}
	delete(all, k.hidden)
	k.hidden = 0
	return all, nil
}

func (k *kernel) list(record.Layout) ([]zfs.Dataset, error) {
	k.whileListing()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listings++
	var list []zfs.Dataset
	for id, name := range k.names {
		if child, ok := strings.CutPrefix(name, "tank/csi/"); ok && !strings.Contains(child, "/") {
			list = append(list, zfs.NewDataset(name, map[string]zfs.Property{
				"objsetid": {Value: fmt.Sprint(id)}, "used": {Value: "300"}, "usedbysnapshots": {Value: "100"}, "creation": {Value: "7"},
				"tarn:name": {Value: child, Source: "local"}, "tarn:uuid": {Value: "u", Source: "local"}, "tarn:protocol": {Value: "nfs", Source: "local"},
				"tarn:owner": {Value: `{"namespace":"shop","claim":"` + child + `"}`, Source: "local"},
			}))
		}
	}
	return list, k.listErr
}

// mount gives a dataset new counters. It replaces any dataset with the same ID.
func (k *kernel) mount(id uint64, name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.clock++
	k.names[id], k.counters[id] = name, kstat.Counters{Dataset: name, Created: k.clock}
}

func (k *kernel) write(id, bytes uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.counters[id]
	c.WrittenBytes += bytes
	k.counters[id] = c
}

func (k *kernel) rates(period time.Duration) report.Usage {
	k.Helper()
	u, err := k.meter.Rates(k.Context(), period)
	if err != nil {
		k.Fatal(err)
	}
	slices.SortFunc(u.Volumes, func(a, b report.VolumeUsage) int { return cmp.Compare(a.ID, b.ID) })
	return u
}

// want measures for one second, and checks the bytes that each volume has written.
func (k *kernel) want(want string) report.Usage {
	k.Helper()
	u := k.rates(time.Second)
	var got []string
	for _, v := range u.Volumes {
		if v.Totals == nil {
			got = append(got, v.ID+"=none")
		} else {
			got = append(got, fmt.Sprintf("%s=%.0f", v.ID, v.WrittenBytes*u.Seconds))
		}
	}
	if strings.Join(got, " ") != want {
		k.Errorf("got %q, want %q; error: %v", got, want, u.Err)
	}
	return u
}

func TestRatesCoverThePeriod(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		k.write(2, 1<<30)
		k.want("p/a=0")
		c := k.counters[2]
		c.Reads, c.Writes, c.ReadBytes, c.WrittenBytes = 2, 4, 6, 1<<30+8
		k.counters[2] = c
		u := k.rates(2 * time.Second)
		v := u.Volumes[0]
		if u.Seconds != 2 || u.Err != nil || v.Rates != (report.Rates{Reads: 1, Writes: 2, ReadBytes: 3, WrittenBytes: 4}) || *v.Totals != c.IO ||
			v.Owner.String() != "shop/a" || v.UUID != "u" || v.Protocol != "nfs" || v.UsedBytes != 300 || v.SnapshotBytes != 100 || v.Created.Unix() != 7 {
			k.Errorf("got %+v", u)
		}
		k.write(2, 5)
		time.Sleep(30 * time.Second)
		k.want("p/a=5")
		k.write(2, 5)
		time.Sleep(time.Hour)
		k.want("p/a=0")
	})
}

func TestManyVolumesAreListedOnceAMinute(t *testing.T) {
	simulate(t, func(k *kernel) {
		for id := range uint64(2000) {
			k.mount(10+id, fmt.Sprint("tank/csi/v", id))
		}
		if time.Sleep(time.Hour); k.listings != 0 {
			k.Errorf("%d listings without a call", k.listings)
		}
		for i := range uint64(45) {
			k.mount(5000+i, fmt.Sprint("tank/containers/", i))
			k.write(5000+i, 1)
			k.write(10+i, 1)
			if u := k.rates(2 * time.Second); len(u.Volumes) != 2000 {
				k.Fatalf("%d volumes", len(u.Volumes))
			}
		}
		if k.listings != 2 {
			k.Errorf("%d listings in 90 seconds", k.listings)
		}
	})
}

func TestNewVolumesAppearAfterThePause(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.want("")
		k.mount(2, "tank/csi/a")
		k.want("")
		time.Sleep(minPause)
		k.write(2, 7)
		k.want("p/a=7")
	})
}

func TestARemountRestartsTheCounters(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		k.write(2, 100)
		k.want("p/a=0")
		for _, bytes := range []uint64{30, 500} { // less and more than the previous total
			k.mount(2, "tank/csi/a")
			k.write(2, bytes)
			k.want(fmt.Sprint("p/a=", bytes))
		}
		delete(k.counters, 2)
		k.want("p/a=none")
	})
}

func TestAZvolLeavesTheTrashWithItsOldCounters(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/.tombstones/a")
		k.want("")
		k.names[2] = "tank/csi/a"
		time.Sleep(minPause)
		k.write(2, 7)
		k.want("p/a=7")
	})
}

func TestAReusedIDCountsForTheNewVolume(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		k.want("p/a=0")
		k.mount(2, "tank/csi/b")
		k.write(2, 7)
		k.want("p/a=none")
		time.Sleep(minPause)
		k.write(2, 9)
		k.want("p/b=9")
		// The ID changes hands between a reading and the listing.
		time.Sleep(maxAge)
		k.write(2, 1000)
		k.whileListing = func() { k.mount(2, "tank/csi/c") }
		if v := k.meter.Totals(k.Context()).Volumes[0]; v.ID != "p/c" || v.Totals.WrittenBytes != 0 {
			k.Errorf("%s has %+v", v.ID, v.Totals)
		}
	})
}

func TestMissedCountersCauseNoSpike(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		k.write(2, 1<<40)
		k.want("p/a=0")
		k.hidden = 2
		k.want("p/a=none")
		k.want("p/a=0")
		k.readErr = fs.ErrPermission
		if u := k.want("p/a=none"); !errors.Is(u.Err, fs.ErrPermission) {
			k.Errorf("the error is %v", u.Err)
		}
		k.readErr = nil
		k.want("p/a=0")
	})
}

func TestAPoolLeavesAndReturns(t *testing.T) {
	for _, movable := range []bool{false, true} {
		simulate(t, func(k *kernel) {
			k.meter.pools[0].cfg.Movable = movable
			k.mount(2, "tank/csi/a")
			k.want("p/a=0")
			k.readErr = fs.ErrNotExist
			time.Sleep(maxAge)
			if u := k.want(""); (u.Err == nil) != movable || k.listings != 1 {
				k.Errorf("movable is %t: %v after %d listings", movable, u.Err, k.listings)
			}
			k.readErr = nil
			k.mount(2, "tank/csi/a")
			k.write(2, 7)
			k.want("p/a=7")
		})
	}
}

func TestAHungListingDelaysOnlyOneCall(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		release := make(chan struct{})
		k.whileListing = func() { <-release }
		wantWaits := func(volumes int, waits ...time.Duration) {
			for _, want := range waits {
				began := time.Now()
				if u := k.meter.Totals(k.Context()); time.Since(began) != want || len(u.Volumes) != volumes || (u.Err == nil) != (volumes > 0) {
					k.Errorf("got %+v after %s, want it after %s", u, time.Since(began), want)
				}
			}
			release <- struct{}{}
			synctest.Wait()
		}
		wantWaits(0, 10*time.Second, 0, 0)
		time.Sleep(maxAge)
		k.want("p/a=0") // still in the pause after a slow listing
		time.Sleep(maxAge)
		wantWaits(1, laterWait, 0, 0)
		if k.listings != 2 {
			k.Errorf("%d listings", k.listings)
		}
	})
}

func TestListingsResumeAfterALongHang(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.whileListing = sync.OnceFunc(func() { time.Sleep(time.Hour) })
		k.want("")
		time.Sleep(time.Hour + maxPause)
		k.mount(2, "tank/csi/a")
		k.want("p/a=0")
	})
}

func TestAFailedListingKeepsTheVolumes(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		first := k.want("p/a=0")
		k.listErr = errors.New("suspended")
		time.Sleep(maxAge)
		if u := k.want("p/a=0"); !errors.Is(u.Err, k.listErr) || !u.Listed.Equal(first.Listed) || k.listings != 2 {
			k.Errorf("got %+v after %d listings", u, k.listings)
		}
		k.listErr = nil
		time.Sleep(minPause)
		if u := k.want("p/a=0"); u.Err != nil || !u.Listed.After(first.Listed) {
			k.Errorf("got %+v", u)
		}
	})
}

func TestRatesEndWithTheContext(t *testing.T) {
	simulate(t, func(k *kernel) {
		ctx, cancel := context.WithTimeout(k.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := k.meter.Rates(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			k.Errorf("%v after %s", err, time.Since(began))
		}
	})
}

func TestUnsafeCountersLeaveTheSpace(t *testing.T) {
	simulate(t, func(k *kernel) {
		k.mount(2, "tank/csi/a")
		k.readErr = ErrUnsafeCounters
		if u := k.want("p/a=none"); !errors.Is(u.Err, ErrUnsafeCounters) {
			k.Errorf("the rates have the error %v", u.Err)
		}
		if u := k.meter.Totals(k.Context()); u.Err != nil || len(u.Volumes) != 1 {
			k.Errorf("the totals are %+v", u)
		}
	})
}
