package zvoldev

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// machine has the zvols "tank/a b" at zd0 and tank/other at zd16, and no links.
type machine struct {
	*host
	t      *testing.T
	names  map[string]string
	errs   map[string][]error
	opened []string
}

const wanted = "tank/a b"

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, names: map[string]string{"zd0": wanted, "zd0p1": wanted, "zd16": "tank/other"}, errs: map[string][]error{}}
	m.host = &host{root: t.TempDir(), openNode: m.openFake}
	for _, node := range []string{"zd0", "zd16", "sda"} {
		m.write("/sys/block/"+node+"/uevent", "")
	}
	return m
}

func (m *machine) openFake(node string) (*Device, error) {
	m.opened = append(m.opened, node)
	if errs := m.errs[node]; len(errs) > 0 {
		m.errs[node] = errs[1:]
		return nil, errs[0]
	}
	if m.names[node] == "" {
		return nil, fs.ErrNotExist
	}
	file, err := os.Open(os.DevNull)
	return &Device{Info: Info{Dataset: m.names[node]}, Path: "/dev/" + node, file: file}, err
}

func (m *machine) must(errs ...error) {
	m.t.Helper()
	if err := errors.Join(errs...); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) write(path, text string) {
	m.must(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.WriteFile(m.root+path, []byte(text), 0o600))
}

func (m *machine) link(path, node string) {
	m.must(os.MkdirAll(filepath.Dir(m.root+path), 0o755), os.Symlink("../../"+node, m.root+path))
}

func (m *machine) wantDevice(path string) *Device {
	m.t.Helper()
	d, err := m.open(m.t.Context(), wanted, nil)
	if m.must(err); d.Path != path {
		m.t.Fatalf("opened %s, want %s", d.Path, path)
	}
	m.must(d.Close())
	return d
}

func TestOpenFindsTheZvolWhateverItsLink(t *testing.T) {
	for name, c := range map[string]struct {
		linked string
		opened []string
		events []string
	}{
		"right":     {"zd0", []string{"zd0"}, nil},
		"lost":      {"", []string{"zd0"}, []string{"zd0"}},
		"stale":     {"zd16", []string{"zd16", "zd0"}, []string{"zd0", "zd16"}},
		"dangling":  {"zd32", []string{"zd32", "zd0"}, []string{"zd0"}},
		"partition": {"zd0p1", []string{"zd0"}, []string{"zd0"}},
		"disk":      {"sda", []string{"zd0"}, []string{"zd0"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.link("/dev/zvol/tank/other", "zd16")
			if c.linked != "" {
				m.link("/dev/zvol/tank/a+b", c.linked)
			}
			m.must(m.repairLink(m.wantDevice("/dev/zd0")))
			if !slices.Equal(m.opened, c.opened) {
				t.Errorf("opened %q, want %q", m.opened, c.opened)
			}
			for _, node := range []string{"zd0", "zd16", "sda"} {
				event, err := os.ReadFile(m.root + "/sys/block/" + node + "/uevent")
				if m.must(err); (string(event) == "change") != slices.Contains(c.events, node) {
					t.Errorf("%s got the event %q", node, event)
				}
			}
		})
	}
}

func TestTheLastSearchIsOnlyAHint(t *testing.T) {
	m := newMachine(t)
	if _, err := m.openHinted(wanted); !errors.Is(err, ErrNoHint) || len(m.opened) > 0 {
		t.Fatalf("got %v after opening %q", err, m.opened)
	}
	m.wantDevice("/dev/zd0")
	d, err := m.openHinted(wanted)
	m.must(err)
	m.must(d.Close())
	m.names["zd0"], m.names["zd16"] = m.names["zd16"], m.names["zd0"]
	m.wantDevice("/dev/zd16")
}

// The fence and a rollback take an absent device for an unused one.
func TestOnlyACompleteSearchReportsNoDevice(t *testing.T) {
	for name, c := range map[string]struct {
		errs     []error
		state    string
		isAbsent bool
	}{
		"another zvol":   {isAbsent: true},
		"locked":         {errs: []error{unix.EACCES}, isAbsent: true},
		"being removed":  {errs: []error{unix.ENXIO}, isAbsent: true},
		"briefly busy":   {errs: []error{ErrRestartSys, ErrRestartSys}, isAbsent: true},
		"always busy":    {errs: slices.Repeat([]error{ErrRestartSys}, busyAttempts)},
		"unreadable":     {errs: []error{unix.EIO}},
		"suspended pool": {state: "SUSPENDED\n"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.link("/dev/zvol/tank/other", "zd16")
			m.write("/proc/spl/kstat/zfs/tank/state", c.state)
			m.errs["zd16"] = c.errs
			_, err := m.open(t.Context(), "vault/none", nil)
			if err == nil || errors.Is(err, ErrNoDevice) != c.isAbsent || errors.Is(err, fs.ErrNotExist) != c.isAbsent {
				t.Errorf("got %v", err)
			}
			if c.state != "" && slices.Contains(m.opened, "zd16") {
				t.Error("opened a zvol of a suspended pool")
			}
		})
	}
}

func TestAFilterLimitsTheSearch(t *testing.T) {
	m := newMachine(t)
	_, err := m.open(t.Context(), wanted, func(device string) (bool, error) { return device == "/dev/zd16", nil })
	if !errors.Is(err, ErrNoDevice) || !slices.Equal(m.opened, []string{"zd16"}) {
		t.Errorf("got %v after opening %q", err, m.opened)
	}
	if _, err = m.open(t.Context(), wanted, func(string) (bool, error) { return false, unix.EPERM }); !errors.Is(err, unix.EPERM) {
		t.Errorf("got %v", err)
	}
}

// A drain releases each disk, also when its pool hangs.
func TestAFilterOpensOnlyUsedZvolsOfASuspendedPool(t *testing.T) {
	m := newMachine(t)
	m.link("/dev/zvol/tank/a+b", "zd0")
	m.write("/proc/spl/kstat/zfs/tank/state", "SUSPENDED\n")
	if _, err := m.open(t.Context(), wanted, func(string) (bool, error) { return false, nil }); !errors.Is(err, ErrNoDevice) || len(m.opened) > 0 {
		t.Errorf("got %v after opening %q", err, m.opened)
	}
	d, err := m.open(t.Context(), wanted, func(device string) (bool, error) { return device == "/dev/zd0", nil })
	m.must(err)
	m.must(d.Close())
}

func TestDatasetAtOpensOnlyWholeZvols(t *testing.T) {
	m := newMachine(t)
	m.link("/sys/dev/block/230:0", "zd0")
	m.link("/sys/dev/block/230:1", "zd0p1")
	m.link("/sys/dev/block/230:2", "sda")
	m.errs["zd0"] = []error{ErrRestartSys}
	if dataset, err := m.datasetAt(t.Context(), 230, 0); err != nil || dataset != wanted {
		t.Errorf("got %q, %v", dataset, err)
	}
	for minor := uint32(1); minor <= 3; minor++ {
		if _, err := m.datasetAt(t.Context(), 230, minor); !errors.Is(err, ErrNoDevice) || len(m.opened) != 2 {
			t.Errorf("230:%d: got %v after opening %q", minor, err, m.opened)
		}
	}
}

func TestPaceSpendsLittleTimeOnSearches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, pace := time.Now(), PaceAfter(time.Second)
		var starts []time.Duration
		for ; time.Since(began) < 20*time.Second; time.Sleep(time.Second) {
			pace.Do(func() {
				starts = append(starts, time.Since(began))
				time.Sleep(time.Second)
			})
		}
		if !slices.Equal(starts, []time.Duration{time.Second, 12 * time.Second}) {
			t.Errorf("searched after %v", starts)
		}
	})
}
