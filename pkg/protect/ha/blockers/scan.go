package blockers

import (
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// scan is one search for the blockers of a pool.
type scan struct {
	host
	pool  string
	table []mount.Info // of the caller's namespace

	zvols sync.Map // from a device number to a function that returns the cached dataset name
}

func (h host) newScan(pool string) (*scan, error) {
	if pool == "" || strings.ContainsAny(pool, "/@") {
		return nil, fmt.Errorf("%q is not the name of a pool", pool)
	}
	return h.newScanBelow(pool)
}

// newScanBelow also accepts a dataset, which then stands for the pool.
func (h host) newScanBelow(pool string) (*scan, error) {
	table, err := h.readTable()
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	s := &scan{host: h, pool: pool, table: table}
	for _, m := range table {
		if m.Target != "/" {
			continue
		}
		if inPool, err := s.isPoolMount(m); err != nil {
			return nil, err
		} else if inPool {
			return nil, fmt.Errorf("cannot export pool %s: it contains the root filesystem", pool)
		}
	}
	return s, nil
}

func (h host) readTable() ([]mount.Info, error) { return mount.TableOf(h.reader.Dir + "/self") }

func deviceOf(m mount.Info) uint64 { return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) }

func (s *scan) isPoolDataset(name string) bool {
	return name == s.pool || strings.HasPrefix(name, s.pool+"/") || strings.HasPrefix(name, s.pool+"@")
}

// isPoolMount reports whether m mounts a filesystem, snapshot or zvol of the pool.
func (s *scan) isPoolMount(m mount.Info) (bool, error) {
	switch {
	case m.FSType == "zfs":
		return s.isPoolDataset(m.Source), nil
	case m.FSType == "btrfs" && strings.HasPrefix(m.Source, "/dev/zd"): // Btrfs has anonymous device numbers.
		return s.isPoolNode(m.Source)
	}
	return s.isPoolZvol(deviceOf(m))
}

func (s *scan) isPoolNode(path string) (bool, error) {
	device, err := s.blockDevice(path)
	if err != nil {
		return false, err
	}
	return s.isPoolZvol(device)
}

func (s *scan) isPoolZvol(device uint64) (bool, error) {
	if unix.Major(device) == 0 {
		return false, nil
	}
	lookup, _ := s.zvols.LoadOrStore(device, sync.OnceValues(func() (string, error) {
		return bounded(s.timeout, func() (string, error) { return s.zvolName(device) })
	}))
	name, err := lookup.(func() (string, error))()
	if err != nil && !procs.IsGone(err) {
		return false, fmt.Errorf("cannot identify device %d:%d: %w", unix.Major(device), unix.Minor(device), err)
	}
	return s.isPoolDataset(name), nil
}
