package joining

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

const pairKey = ha.KeyFile

var (
	ownKey   = chap.Key(bytes.Repeat([]byte{1}, chap.KeySize))
	otherKey = chap.Key(bytes.Repeat([]byte{2}, chap.KeySize))
)

// machine has all its files in one directory.
type machine struct {
	s                        *site
	role, name, address, dir string
	volumes                  []report.Entry
	isPoolMissing            atomic.Bool
	restarts, unpublishes    atomic.Int32
	// warnings counts the warnings of the listener for routers.
	warnings warningCount

	// start sets the parts of the daemon.
	*authority.Service
	config   config.Config
	id       *member.Identity
	tls      *certs.Source
	settings *member.Settings
	cancel   func()
	loops    sync.WaitGroup

	// join sets its results.
	output          string
	units, newPools []string
}

// machine returns a machine with only the package. Its address follows from its initial: a has 192.0.2.1.
func (s *site) machine(role, name string) *machine {
	m := &machine{s: s, role: role, name: name, address: fmt.Sprint("192.0.2.", name[0]%32), dir: s.TempDir()}
	s.machines = append(s.machines, m)
	s.Cleanup(m.stop) // before the directory is removed
	return m.configure("")
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

func (m *machine) write(name, text string) {
	m.s.must(errors.Join(os.MkdirAll(filepath.Dir(m.path(name)), 0o700), os.WriteFile(m.path(name), []byte(text), 0o600)))
}

// read returns "" for a missing file.
func (m *machine) read(name string) string {
	text, err := os.ReadFile(m.path(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.s.Error(err)
	}
	return strings.TrimSpace(string(text))
}

// files returns all files but the identity, and checks that all are private.
func (m *machine) files() map[string]string {
	files := map[string]string{}
	m.s.must(fs.WalkDir(os.DirFS(m.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		m.s.must(err)
		m.s.equal("mode of "+name, info.Mode(), "-rw-------")
		files[name] = m.read(name)
		return nil
	}))
	delete(files, "identity-"+m.role+".json")
	return files
}

func (m *machine) configure(settings string) *machine {
	m.write("tarn.yaml", fmt.Sprintf("stateDir: %q\nkmsKeyFile: %q\n%s", m.dir, m.path("kms.keys"), settings))
	return m
}

// serveAlone starts a host of an installation without the list.
func (m *machine) serveAlone(key chap.Key) *machine {
	m.write("master.key", key.Hex())
	return m.configure("mode: controller\npools: [{name: tank, parent: tank/csi, addresses: [" + m.address + "]}]").start()
}

// announce restarts a machine with a list of its own.
func (m *machine) announce(list string) *machine {
	mode := map[string]string{certs.Host: config.Controller, certs.Router: config.Router, certs.Node: config.Node}[m.role]
	return m.configure(fmt.Sprintf("mode: %s\nhostName: %s\nnodeName: %[2]s\n%s", mode, m.name, list)).start()
}

// start runs or restarts the parts that pkg/daemon would.
func (m *machine) start() *machine {
	s := m.s
	s.Helper()
	m.stop()
	c := config.Default()
	s.must(c.Parse("tarn.yaml", m.read("tarn.yaml")))
	s.must(c.Complete())
	c.Origin.File = m.path("tarn.yaml")
	ctx, cancel := context.WithCancel(s.Context())
	if m.config, m.cancel, m.tls = c, cancel, new(certs.Source); len(c.Hosts) == 0 {
		return m
	}
	var err error
	m.tls, m.id, err = assemble.Identity(c)
	s.must(err)
	if m.id.CA() == nil && !c.Origin.ListsHosts {
		s.Fatalf("%s has the shared settings, but no certificate", m.name)
	}
	settings := &member.Settings{Identity: m.id, Running: c, Restart: func() { m.restarts.Add(1) }}
	if m.settings = settings; c.HasPools() {
		m.serve(ctx, settings)
	} else if c.SharedSettings != "" {
		m.loops.Go(func() { settings.Poll(ctx, quiet.Logger(), s.network()...) })
	}
	if h, _ := c.Hosts.Find(m.name); m.role != certs.Node && !h.InCluster {
		m.hold(ctx)
	}
	if s.api == nil {
		s.pass(0)
	}
	return m
}

func (m *machine) serve(ctx context.Context, settings *member.Settings) {
	log := logrus.New()
	log.SetOutput(&m.warnings)
	routers, directory := link.NewServer(m.tls.RouterServer(), log), server.New(quiet.Logger())
	directory.Roster = func() any { return settings.Identity.Roster() }
	member.Host{Settings: settings, Publisher: m, Keys: member.OpenKeys(m.config, m.path(pairKey))}.Handle(routers)
	for port, serve := range map[string]func(net.Listener) error{
		"9802": routers.Serve,
		"9806": func(l net.Listener) error { return directory.Serve(ctx, l, m.tls.Server()) },
	} {
		l, err := m.s.listen(net.JoinHostPort(m.address, port))
		m.s.must(err)
		m.loops.Go(func() { serve(l) })
	}
	m.loops.Go(func() { <-ctx.Done(); routers.GracefulStop() })
}

func (m *machine) hold(ctx context.Context) {
	cfg, err := authority.ConfigOf(m.config, m.id, quiet.Logger())
	m.s.must(err)
	cfg.NodeKeys, cfg.DialOptions = store.File(m.path("node-keys")), m.s.network()
	if m.s.api != nil && m.role == certs.Router {
		secret := func(name string) store.Store { return store.Secret{API: m.s.api, Name: name, Entry: name} }
		cfg.CA, cfg.MasterKey, cfg.NodeKeys = secret("authority.json"), secret("master.key"), secret("node-keys")
	}
	m.Service = authority.New(cfg)
	m.loops.Go(func() { m.Run(ctx) })
}

func (m *machine) stop() {
	if m.cancel != nil {
		m.cancel()
		m.loops.Wait()
		m.cancel = nil
	}
}

func (m *machine) UnpublishRemoved(context.Context) error { m.unpublishes.Add(1); return nil }

func (m *machine) CheckPublicationsKnown() error {
	if m.isPoolMissing.Load() {
		return errors.New("the pool is missing")
	}
	return nil
}

// enroll fetches the certificate of a pod.
func (m *machine) enroll(router *machine) error {
	return m.id.EnrollJSON(func(publicKey []byte) ([]byte, error) {
		return router.Pods().Issue(m.s.Context(), m.role, m.name, publicKey, m.id.CA() != nil)
	})
}

// connect returns the errors of both sides of a handshake with a host.
func (m *machine) connect(host *machine) error {
	l, result := bufconn.Listen(64<<10), make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			err = tls.Server(conn, host.tls.Server()).Handshake()
		}
		result <- err
	}()
	conn, err := l.Dial()
	m.s.must(err)
	return errors.Join(tls.Client(conn, m.tls.Client(host.address)).Handshake(), <-result)
}

// yearsLeft returns the remaining life of the certificate in use.
func (m *machine) yearsLeft() int {
	cert, err := m.tls.Server().GetCertificate(&tls.ClientHelloInfo{})
	m.s.must(err)
	return int(time.Until(cert.Leaf.NotAfter).Round(year) / year)
}

type warningCount struct{ atomic.Int32 }

func (w *warningCount) Write(line []byte) (int, error) {
	w.Add(1)
	return len(line), nil
}
