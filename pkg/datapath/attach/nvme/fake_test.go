package nvme

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nvme/handshake"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	serial           = "0123456789abcdef0123456789abcdef"
	publication      = 1799462400000
	portalA, portalB = "127.0.0.1:14420", "[::1]:14420"
	subsystemDir     = "class/nvme-subsystem/nvme-subsys7/"
)

var credentials = &chap.Credentials{User: "node", Password: "the node's password", MutualUser: "host", MutualPassword: "the host's password"}

func testConfig() Config {
	scheme := value(value(volume.NewIQNScheme("iqn.2026-01.io.example", "test")).NQN())
	return Config{Names: Names{scheme, "worker"}, Outage: 10 * time.Minute, MoveOutage: time.Hour}
}

func value[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantFault(t *testing.T, err, kind error, words string) {
	t.Helper()
	if fault.Kind(err) != kind || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "DHHC") {
		t.Fatalf("got %v, want %v with %q and no key", err, kind, words)
	}
}

// subject is one volume of an Attacher, on the fake or the real kernel.
type subject struct {
	t      *testing.T
	a      *Attacher
	target attach.Target
}

func (s *subject) attach(c *chap.Credentials) attach.Device {
	s.t.Helper()
	d, err := s.a.Attach(s.t.Context(), s.target, c)
	must(s.t, err)
	return d
}

func (s *subject) wantRefusal(c *chap.Credentials, kind error, words string) {
	s.t.Helper()
	_, err := s.a.Attach(s.t.Context(), s.target, c)
	wantFault(s.t, err, kind, words)
}

func (s *subject) all() controllers { return value(s.a.controllers(s.target.NQN)) }

// layout returns a text such as "path A, spare A lost".
func (s *subject) layout() string {
	var list []string
	for _, c := range s.all() {
		list = append(list, map[bool]string{false: "path ", true: "spare "}[c.isSpare]+
			map[string]string{portalA: "A", portalB: "B"}[c.portal.String()]+map[bool]string{false: " lost"}[c.works()])
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

func (s *subject) wantMissing(want ...string) {
	s.t.Helper()
	if got := value(s.a.MissingPaths(s.t.Context(), s.target)); !slices.Equal(got, want) {
		s.t.Fatalf("the missing paths are %v, want %v", got, want)
	}
}

func (s *subject) wantNothingLeft() {
	s.t.Helper()
	if left := value(s.a.attachment(s.target)).parts(); len(left) > 0 {
		s.t.Fatalf("left behind: %v", left)
	}
}

// follow runs a Follower until the test ends, and returns a function that moves the pool.
func (s *subject) follow() (move func(portals ...string)) {
	f := NewFollower(s.a)
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() {
		f.Run(s.t.Context(), logrus.New(), func() ([]attach.Target, error) { return []attach.Target{s.target}, nil })
	})
	return func(portals ...string) { must(s.t, f.Follow(s.target.Pool, value(parsePortals(portals)))) }
}

// world is a fake of the kernel and the target, for one volume.
type world struct {
	subject
	root string

	mu          sync.Mutex
	down        map[string]bool
	silent      string
	timeout     chan struct{}
	refusal     error
	requiresKey bool
	uuid        string
	sectors     uint64
	mounts      []mount.Info
	// ids maps a controller ID on the target to its owner.
	ids     map[int]string
	options []map[string]string
	guards  map[string]mapper.Device
	isOpen  bool
	disks   int
	// onConnect and onFlush run first in those calls.
	onConnect, onFlush func() error
}

func newWorld(t *testing.T, portals ...string) *world {
	succeed := func() error { return nil }
	w := &world{
		root: t.TempDir(), uuid: serial, sectors: 2048, onConnect: succeed, onFlush: succeed,
		down: map[string]bool{}, ids: map[int]string{}, guards: map[string]mapper.Device{},
	}
	w.t, w.target = t, testConfig().Names.Target(serial, publication)
	w.target.Portals = portals
	w.a = &Attacher{
		cfg: testConfig(), host: blockdev.Host{Sys: w.root, Dev: w.root, Proc: w.root, Processes: procs.Reader{Dir: w.root, Timeout: time.Minute}}, driver: w, mapper: w, dial: w.dial,
		mounts: func(context.Context) ([]mount.Info, error) { return w.mounts, nil }, deviceTimeout: time.Minute,
	}
	w.write("module", "nvme_tcp", "", "dm_delay", "", "nvme_auth", "", "nvme_core/parameters/multipath", "Y")
	w.write("", "nvme-fabrics", "instance=-1,dhchap_secret=%s", "kallsyms", "", "dev/block/253:3/dm/name", guardName(w.target))
	w.write("class/block/dm-3", "dev", "253:3", "queue/write_zeroes_max_bytes", "0")
	return w
}

func (w *world) write(dir string, namesAndValues ...string) {
	for pair := range slices.Chunk(namesAndValues, 2) {
		path := filepath.Join(w.root, dir, pair[0])
		value(0, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path+"~", []byte(pair[1]+"\n"), 0o644), os.Rename(path+"~", path)))
	}
}

func (w *world) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

func (w *world) allocate(owner string) (id int) {
	for id = 1; w.ids[id] != ""; {
		id++
	}
	w.ids[id] = owner
	return id
}

func (w *world) free(owner string) {
	maps.DeleteFunc(w.ids, func(_ int, o string) bool { return o == owner })
}

func (w *world) cut(portal string) {
	defer w.lock()()
	w.down[portal] = true
	for _, c := range w.all().at(netip.MustParseAddrPort(portal)) {
		w.write("class/nvme/"+c.name, "state", "connecting")
		w.free(c.name)
	}
}

func (w *world) wantRestored(layout string) {
	w.t.Helper()
	must(w.t, w.a.RestorePaths(w.t.Context(), w.target))
	if got := w.layout(); got != layout || w.disks != 1 {
		w.t.Fatalf("got %q and disk number %d, want %q and the first disk", got, w.disks, layout)
	}
}

func (w *world) connect(options string) (string, error) {
	if err := w.onConnect(); err != nil {
		return "", err
	}
	defer w.lock()()
	o, n := parseOptions(options), len(w.options)
	if w.down[net.JoinHostPort(o["traddr"], o["trsvcid"])] {
		w.t.Error("a dead portal has blocked the kernel")
	}
	if w.refusal != nil {
		return "", unix.EIO
	}
	name := fmt.Sprintf("nvme%d", n)
	id := fmt.Sprint(w.allocate(name))
	if slices.ContainsFunc(w.all(), func(c controller) bool { return c.id == id }) {
		w.free(name)
		return "", unix.EINVAL
	}
	if len(w.all()) == 0 {
		w.disks++
		w.write(w.diskDir(), "dev", fmt.Sprint("259:", w.disks), "size", fmt.Sprint(w.sectors), "wwid", "uuid."+w.uuid, "queue/logical_block_size", "512")
	}
	w.options = append(w.options, o)
	w.write("class/nvme/"+name, "subsysnqn", o["nqn"], "state", "live", "cntlid", id, "reconnect_delay", o["reconnect_delay"],
		"address", "traddr="+o["traddr"]+",trsvcid="+o["trsvcid"], fmt.Sprintf("nvme7c%dn%d", n, w.disks), "",
		hostKey, cmp.Or(o[hostKey], "none"), controllerKey, cmp.Or(o[controllerKey], "none"))
	w.write(subsystemDir, "subsysnqn", o["nqn"], name, "")
	return name, nil
}

func (w *world) diskDir() string { return fmt.Sprint("class/block/nvme7n", w.disks) }

func (w *world) set(c controller, attribute, text string) error {
	defer w.lock()()
	switch attribute {
	case "delete_controller":
		if c.portal.String() == w.silent && value(w.a.controller(c.nqn, c.name)).isLive() {
			w.t.Errorf("the deletion of %s has waited a minute for its target", c.name)
		}
		w.free(c.name)
		return os.RemoveAll(c.dir)
	case "rescan_controller":
		w.write(w.diskDir(), "size", fmt.Sprint(w.sectors))
	default:
		w.write("class/nvme/"+c.name, attribute, text)
	}
	return nil
}

// silence drops a portal's packets. Its controllers remain live until the returned function lets a request time out.
func (w *world) silence(portal string) (timeOut func()) {
	defer w.lock()()
	w.silent, w.timeout = portal, make(chan struct{})
	return func() { close(w.timeout) }
}

func (w *world) resize(sectors uint64) {
	defer w.lock()()
	w.sectors = sectors
}

func (w *world) blocks(c controller) (uint64, error) {
	unlock := w.lock()
	sectors, isSilent := w.sectors, c.portal.String() == w.silent
	if unlock(); !isSilent {
		return sectors, nil
	}
	select {
	case <-w.timeout:
		defer w.lock()()
		w.write("class/nvme/"+c.name, "state", "resetting")
	case <-w.t.Context().Done():
	}
	return 0, unix.EINTR
}

func (w *world) flush(string) error { return w.onFlush() }

func (w *world) Create(name, _ string, t mapper.Table) (mapper.Device, error) {
	if _, err := w.Get(name); err == nil {
		return mapper.Device{}, unix.EBUSY
	}
	value(0, w.Reload(name, t))
	return w.Get(name)
}

func (w *world) Reload(name string, t mapper.Table) error {
	defer w.lock()()
	w.guards[name] = mapper.Device{Name: name, Major: 253, Minor: 3, Table: t}
	return nil
}

func (w *world) Get(name string) (mapper.Device, error) {
	defer w.lock()()
	d, ok := w.guards[name]
	if !ok {
		return d, mapper.ErrNotFound
	}
	if w.isOpen {
		d.OpenCount = 1
	}
	return d, nil
}

func (w *world) Remove(name string) error {
	defer w.lock()()
	if w.isOpen {
		return unix.EBUSY
	}
	delete(w.guards, name)
	return nil
}

func (w *world) List() ([]string, error) { return slices.Collect(maps.Keys(w.guards)), nil }

type fakeProbe struct{ w *world }

func (w *world) dial(_ context.Context, portal netip.AddrPort) (probe, error) {
	defer w.lock()()
	if w.down[portal.String()] {
		return nil, unix.ETIMEDOUT
	}
	return &fakeProbe{w}, nil
}

func (p *fakeProbe) Connect(string, string, [16]byte) (handshake.Controller, error) {
	defer p.w.lock()()
	return handshake.Controller{ID: uint16(p.w.allocate(fmt.Sprintf("%p", p))), RequiresKey: p.w.requiresKey}, p.w.refusal
}

func (p *fakeProbe) Release() error { return p.Close() }

func (p *fakeProbe) Close() error {
	defer p.w.lock()()
	p.w.free(fmt.Sprintf("%p", p))
	return nil
}
