package tune

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var (
	disk  = Device{VolumeID: "tank/disk", Kind: volume.Disk, Major: 8}
	share = Device{VolumeID: "tank/share", Kind: volume.Filesystem, Minor: 52}
)

const (
	diskDir   = "dev/block/8:0"
	pathDir   = diskDir + "/slaves/sdb"
	limit     = "/queue/max_sectors_kb"
	readahead = "class/bdi/0:52/read_ahead_kb"
)

// fakeNode is a directory in the form of sysfs, and a list of staged volumes.
type fakeNode struct {
	t   *testing.T
	dir string

	mu       sync.Mutex
	staged   []Device
	listings int
}

func newNode(t *testing.T, staged ...Device) *fakeNode {
	return &fakeNode{t: t, dir: t.TempDir(), staged: staged}
}

func (n *fakeNode) Devices(context.Context) ([]Device, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listings++
	return n.staged, nil
}

func (n *fakeNode) stage(devices ...Device) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.staged = devices
}

func (n *fakeNode) set(name string, value int) {
	n.t.Helper()
	file := filepath.Join(n.dir, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		n.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(value)+"\n"), 0o644); err != nil {
		n.t.Fatal(err)
	}
}

// addDisk adds a disk on a zvol with blocks of 16 KiB.
func (n *fakeNode) addDisk(dir string, limitKiB int) {
	n.set(dir+limit, limitKiB)
	n.set(dir+"/queue/optimal_io_size", 16<<10)
	if err := os.MkdirAll(filepath.Join(n.dir, dir, "slaves"), 0o755); err != nil {
		n.t.Fatal(err)
	}
}

func (n *fakeNode) want(name string, value int, when string) {
	n.t.Helper()
	if got, err := readNumber(filepath.Join(n.dir, name)); err != nil || got != value {
		n.t.Errorf("%s: %s is %d, want %d: %v", when, name, got, value, err)
	}
}

// run starts a Tuner with an interval of an hour, inside a synctest bubble.
func (n *fakeNode) run() *Tuner {
	tuner := New(n.dir, quiet.Logger())
	go tuner.Run(n.t.Context(), n, time.Hour)
	synctest.Wait()
	return tuner
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestOnlyTheKernelsRequestSizeIsRaised(t *testing.T) {
	for name, c := range map[string]struct{ path, disk, wantPath, wantDisk int }{
		"the zvol's block size":       {disk: 16, wantDisk: 1024},
		"the user's size":             {disk: 64, wantDisk: 64},
		"a large size":                {disk: 1280, wantDisk: 1280},
		"a multipath map":             {path: 16, disk: 16, wantPath: 1024, wantDisk: 1024},
		"the user's size on the path": {path: 64, disk: 16, wantPath: 64, wantDisk: 64},
		"a smaller size on the path":  {path: 8, disk: 16, wantPath: 8, wantDisk: 16},
		"the user's size on the map":  {path: 16, disk: 8, wantPath: 1024, wantDisk: 8},
		"a new path of a raised map":  {path: 16, disk: 1024, wantPath: 1024, wantDisk: 1024},
	} {
		n := newNode(t)
		n.addDisk(diskDir, c.disk)
		if c.path > 0 {
			n.addDisk(pathDir, c.path)
		}
		New(n.dir, quiet.Logger()).Tune(disk)
		n.want(diskDir+limit, c.wantDisk, name)
		if c.path > 0 {
			n.want(pathDir+limit, c.wantPath, name)
		}
	}
}

func TestMapKeepsItsSizeIfAPathCannotBeRaised(t *testing.T) {
	n := newNode(t)
	n.addDisk(diskDir, 16)
	if err := os.MkdirAll(filepath.Join(n.dir, pathDir, limit), 0o755); err != nil {
		t.Fatal(err)
	}
	log, logged := test.NewNullLogger()
	tuner := New(n.dir, log)
	tuner.Tune(disk)
	tuner.Tune(disk)
	tuner.Tune(share) // unmounted meanwhile
	n.want(diskDir+limit, 16, "after the failure")
	if all := logged.AllEntries(); len(all) != 1 || !strings.Contains(all[0].Message, "cannot tune") {
		t.Errorf("want one warning, got %v", all)
	}
}

func TestOnlyTheKernelsReadaheadIsRaised(t *testing.T) {
	for before, want := range map[int]int{128: 512, 0: 0, 256: 256, 15360: 15360} {
		n := newNode(t)
		n.set(readahead, before)
		New(n.dir, quiet.Logger()).Tune(share)
		n.want(readahead, want, "after the stage")
	}
}

func TestOnlyTheKernelsReadaheadOfADiskIsReplaced(t *testing.T) {
	const file = "class/bdi/8:0/read_ahead_kb"
	for name, c := range map[string]struct{ optimalKiB, before, want int }{
		"no optimal size":        {0, 128, 512},
		"a small optimal size":   {16, 128, 512},
		"a large optimal size":   {1024, 2048, 512},
		"the user's large value": {16, 2048, 2048},
		"the user's small value": {1024, 128, 128},
	} {
		n := newNode(t)
		n.addDisk(diskDir, 1280)
		n.set(diskDir+"/queue/optimal_io_size", c.optimalKiB<<10)
		n.set(file, c.before)
		New(n.dir, quiet.Logger()).Tune(disk)
		n.want(file, c.want, name)
	}
}

func TestStagedVolumesAreTunedAtTheStartAndAtEachInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, disk, share)
		n.addDisk(diskDir, 16)
		n.set(readahead, 128)
		n.run()
		n.want(diskDir+limit, 1024, "at the start")
		n.want(readahead, 512, "at the start")
		n.set(diskDir+limit, 16)
		pass(time.Hour)
		n.want(diskDir+limit, 1024, "after an interval")
	})
}

func TestResetByUdevIsRepairedQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.set(readahead, 128)
		tuner := n.run()
		tuner.Tune(share)
		n.stage(share)
		pass(10 * time.Second)
		n.set(readahead, 128)
		pass(watchInterval)
		n.want(readahead, 512, "after the reset")
		pass(2 * watchTime)
		if n.listings != 2 || len(tuner.watched) > 0 {
			t.Errorf("listed the volumes %d times, and still watches %v", n.listings, tuner.watched)
		}
	})
}

func TestMountThatReusesTheNumberOfAVolumeIsNotTuned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.set(readahead, 128)
		n.run().Tune(share)
		n.set(readahead, 128)
		pass(2 * watchTime)
		n.want(readahead, 128, "after the unstage")
	})
}
