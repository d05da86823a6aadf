package lio

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// host is a storage host on which the contract is tested: the fake, or the
// guest.
type host struct {
	fs configfs.FS
	// zvol creates an unused device and returns its path.
	zvol func(t *testing.T) string
	// device opens a device.
	device func(string) (zvol.Device, error)
	// listen occupies ADDRESS:PORT until the returned function is called.
	listen func(t *testing.T, address string) func()
	// fake is nil in the guest.
	fake *fakelio.FS
}

const zvolBytes = 16 << 20

// backstore prepares an enabled backstore by hand.
func (h *host) backstore(t *testing.T, dir, device string) {
	t.Helper()
	must(t, h.fs.Mkdir(path.Dir(dir)), h.fs.Mkdir(dir), h.fs.Write(dir+"/control", "udev_path="+device))
	testpoll.Retry(t, "an enabled backstore", func() error { return h.fs.Write(dir+"/enable", "1") })
}

// fakeHost returns a fake host with the target modules loaded.
func fakeHost(*testing.T) *host {
	f := fakelio.New()
	devices := &fakeDevices{}
	return &host{
		fs:     f,
		fake:   f,
		device: devices.device,
		listen: func(_ *testing.T, address string) func() { return f.Listen(address) },
		zvol: func(*testing.T) string {
			d := devices.add()
			f.AddDevice(d)
			return d.Path
		},
	}
}

// fakeDevices simulates /dev.
type fakeDevices struct {
	mu   sync.Mutex
	list []fakelio.Device
}

func (f *fakeDevices) add() fakelio.Device {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.list)
	d := fakelio.Device{Path: fmt.Sprintf("/dev/zvol/tank/csi/v%d", n), Major: 230, Minor: uint32(16 * n), SizeBytes: zvolBytes}
	f.list = append(f.list, d)
	return d
}

func (f *fakeDevices) device(path string) (zvol.Device, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.list {
		if d.Path == path {
			return zvol.Device{Path: path, Major: d.Major, Minor: d.Minor, SizeBytes: d.SizeBytes}, nil
		}
	}
	return zvol.Device{}, fmt.Errorf("%s: no such device", path)
}

// instance is an Exporter with a captured log and fault injection.
type instance struct {
	*Exporter
	inject *fakelio.Injector
	log    *bytes.Buffer
	naming volume.IQNScheme
}

func (h *host) instance(t *testing.T, name string) *instance {
	t.Helper()
	return h.instanceWith(t, name, nil)
}

func (h *host) instanceWith(t *testing.T, name string, change func(*Config)) *instance {
	t.Helper()
	naming, err := volume.NewIQNScheme("iqn.2026-01.io.example", name)
	if err != nil {
		t.Fatal(err)
	}
	i := &instance{inject: fakelio.Inject(h.fs), log: &bytes.Buffer{}, naming: naming}
	log := logrus.New()
	log.SetLevel(logrus.DebugLevel)
	log.SetOutput(i.log)
	c := Config{
		FS: i.inject, Naming: naming, LockPath: filepath.Join(t.TempDir(), "lock"), Log: log,
		Zvols: zvol.NewOpener(log),
	}
	c.Zvols.Open, c.Zvols.Wait = h.device, 20*time.Second
	if h.fake != nil {
		c.Zvols.Search = func(_ context.Context, source string) (zvol.Device, error) { return c.Zvols.Open(source) }
	}
	if change != nil {
		change(&c)
	}
	i.Exporter = New(c)
	return i
}

// uuid returns a distinct volume UUID for each n.
func uuid(n int) string { return fmt.Sprintf("%08x5eed5eed5eed5eed%08x", n, n) }

var (
	portal4 = netip.MustParseAddrPort("127.0.0.1:3266")
	portal6 = netip.MustParseAddrPort("[::1]:3266")
)

// volume returns a volume on a new zvol, without grants.
func (h *host) volume(t *testing.T, n int) export.Volume {
	t.Helper()
	return volumeOn(h.zvol(t), n)
}

func volumeOn(source string, n int) export.Volume {
	return export.Volume{
		ID: fmt.Sprintf("tank/pvc-%d", n), UUID: uuid(n), Source: source, SizeBytes: zvolBytes,
		Portals: []netip.AddrPort{portal4},
	}
}

// grants returns v with these grants alone.
func grants(v export.Volume, list ...export.Grant) export.Volume {
	v.Grants = list
	return v
}

// The grants that the tests give.
var (
	credentials = chap.Credentials{User: "node-a", Password: "pass-a-sentinel"}
	others      = chap.Credentials{User: "node-a", Password: "other-sentinel"}
	mutual      = chap.Credentials{User: "node-a", Password: "pass-a-sentinel", MutualUser: "tarn", MutualPassword: "mutual-sentinel"}

	openA     = grant("a", nil, false)
	chapA     = grant("a", &credentials, false)
	chapOther = grant("a", &others, false)
	mutualA   = grant("a", &mutual, false)
	readOnlyA = grant("a", &credentials, true)
	openB     = grant("b", nil, false)
	chapB     = grant("b", &chap.Credentials{User: "node-b", Password: "pass-b-sentinel"}, false)
	readOnlyB = grant("b", nil, true)
)

func grant(node string, c *chap.Credentials, readOnly bool) export.Grant {
	return export.Grant{Node: node, CHAP: c, ReadOnly: readOnly}
}

// initiator returns the name of a node in the instance "a".
func initiator(node string) string { return "iqn.2026-01.io.example:a:node:" + node }

// view returns all settings of the host's targets and backstores that affect access.
func (h *host) view(t *testing.T) []string {
	t.Helper()
	var view []string
	for _, dir := range []string{coreDir, fabricDir} {
		lines, err := fakelio.Tree(h.fs, dir, deciding.MatchString)
		must(t, err)
		for _, line := range lines {
			if !strings.HasSuffix(line, "/") || made.MatchString(line) {
				view = append(view, line)
			}
		}
	}
	return view
}

// These patterns match the relevant attributes and the explicitly created directories.
var (
	deciding = regexp.MustCompile(`/(enable|udev_path|vpd_unit_serial|emulate_tpu|write_protect|authentication|` +
		`generate_node_acls|demo_mode_discovery|prod_mode_write_protect|acls/.*/auth/(userid|password|userid_mutual|password_mutual))$`)
	made = regexp.MustCompile(`/(iblock_[0-9]+|iblock_[0-9]+/[^/]+|iqn\.[^/]+|tpgt_[0-9]+|lun_[0-9]+|np/[^/]+)/$`)
)

// sameView fails the test when two views differ.
func sameView(t *testing.T, what string, want, got []string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

type fakeOp = fakelio.Op
