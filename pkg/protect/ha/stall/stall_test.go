package stall

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

// host writes to one device at a steady rate, and DRBD is suspended at first.
type host struct {
	device              string
	sectorsPerSecond    int
	syncTime, suspended time.Duration
	err                 error
	began               time.Time
}

func statLine(device string, read, written uint64) []byte {
	return fmt.Appendf(nil, " 147 0 %s 1 0 %d 3 4 0 %d 6 0 7 8\n", device, read, written)
}

func (h host) Open(name string) (fs.File, error) {
	state, age := fakeha.Active, time.Since(h.began)
	if age < h.suspended {
		state = fakeha.Suspended
	}
	return fstest.MapFS{
		"proc/drbd":      {Data: []byte(fakeha.Proc(state))},
		"proc/diskstats": {Data: statLine(h.device, 99999, uint64(h.sectorsPerSecond*int(age.Seconds())))},
	}.Open(name)
}

func (h host) execute(ctx context.Context, c run.Cmd) ([]byte, error) {
	if c.Args[0] == "sync" {
		retry.Sleep(ctx, h.syncTime)
	}
	return []byte("tank\t2G\n\t/dev/sdb1\t2G\t-\n"), h.err
}

func TestOnlyAPoolWithoutProgressIsHung(t *testing.T) {
	for name, c := range map[string]struct {
		host
		volumes int
		want    Result
	}{
		"a slow sync":         {host{syncTime: 110 * time.Second}, 2, Synced},
		"a broken command":    {host{err: errors.New("not found")}, 2, Synced},
		"a busy pool":         {host{syncTime: time.Hour, device: "drbd1", sectorsPerSecond: 100}, 2, Slow},
		"busy shared disks":   {host{syncTime: time.Hour, device: "sdb1", sectorsPerSecond: 100}, 0, Slow},
		"DRBD has waited":     {host{syncTime: time.Hour, suspended: time.Minute}, 2, Slow},
		"only the root works": {host{syncTime: time.Hour, device: "sda", sectorsPerSecond: 9999}, 2, Hung},
		"only heartbeats":     {host{syncTime: time.Hour, device: "sdb1", sectorsPerSecond: 16}, 0, Hung},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.began = time.Now()
			got, err := Probe{"tank", c.volumes, c.execute, c.host}.Run(t.Context(), 2*time.Minute)
			if got != c.want || err != c.err || time.Since(c.began) > 2*time.Minute {
				t.Errorf("%s: got %d, %v after %s", name, got, err, time.Since(c.began))
			}
		})
	}
}

func FuzzSectors(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		f.Add(statLine("drbd10", random.Uint64(), 1), random.Uint64(), random.Uint64())
	}
	f.Fuzz(func(t *testing.T, others []byte, read, written uint64) {
		if got := sectors(append(statLine("drbd1", read, written), others...), "/dev/drbd1") - sectors(others, "/dev/drbd1"); got != read+written {
			t.Errorf("got %d, want %d", got, read+written)
		}
	})
}
