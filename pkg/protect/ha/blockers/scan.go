package blockers

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// scan is one search for the blockers of a pool.
type scan struct {
	host
	pool  string
	table []*mountinfo.Info // of the caller's namespace

	// The maps cover all namespaces. Mount IDs are unique across namespaces.
	byID     map[int]*mountinfo.Info
	byDevice map[uint64]*mountinfo.Info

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
	table, err := h.readTable("self")
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	s := &scan{host: h, pool: pool, table: table, byID: map[int]*mountinfo.Info{}, byDevice: map[uint64]*mountinfo.Info{}}
	s.index(table)
	for _, m := range table {
		if m.Mountpoint != "/" {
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

// read returns a file of a task. The task is a directory relative to /proc.
func (h host) read(task, file string) ([]byte, error) {
	return os.ReadFile(filepath.Join(h.proc, task, file))
}

func (h host) readTable(task string) ([]*mountinfo.Info, error) {
	content, err := h.read(task, "mountinfo")
	if err != nil {
		return nil, err
	}
	return mountinfo.GetMountsFromReader(bytes.NewReader(content), nil)
}

func (s *scan) index(table []*mountinfo.Info) {
	for _, m := range table {
		s.byID[m.ID], s.byDevice[deviceOf(m)] = m, m
	}
}

func deviceOf(m *mountinfo.Info) uint64 { return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) }

func (s *scan) isPoolDataset(name string) bool {
	return name == s.pool || strings.HasPrefix(name, s.pool+"/") || strings.HasPrefix(name, s.pool+"@")
}

// isPoolMount reports whether m mounts a filesystem, snapshot or zvol of the pool. m may be nil.
func (s *scan) isPoolMount(m *mountinfo.Info) (bool, error) {
	switch {
	case m == nil:
		return false, nil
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
	if err != nil && !isGone(err) {
		return false, fmt.Errorf("cannot identify device %d:%d: %w", unix.Major(device), unix.Minor(device), err)
	}
	return s.isPoolDataset(name), nil
}
