package join

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

const twoPools = `# two pools
pools:
  - {name: vault, parent: tank/csi, addresses: [192.0.2.11]}
  - {name: open, parent: tank/open, addresses: ["2001:db8::11"], chap: none}
`

// machine is a host after tarn init.
type machine struct {
	Host
	t          *testing.T
	dir        string
	systemd    host
	volumes    []report.Entry
	unreadable error
}

func newMachine(t *testing.T, settings string) *machine {
	m := &machine{t: t, dir: t.TempDir()}
	m.Host = Host{
		ConfigFile: filepath.Join(m.dir, "tarn.yaml"), Runner: &m.systemd,
		Volumes: func(context.Context, config.Config) ([]report.Entry, error) { return m.volumes, m.unreadable },
		Ping:    func(context.Context, config.Config) error { return nil },
	}
	m.write("tarn.yaml", "mode: controller\nstateDir: "+m.dir+"\n"+settings)
	m.write("master.key", ownKey.Hex()+"\n")
	return m
}

func (m *machine) write(name, text string) {
	must(m.t, writeFiles([]file{{filepath.Join(m.dir, name), text}}))
}

func (m *machine) files() map[string]string {
	files := map[string]string{}
	must(m.t, fs.WalkDir(os.DirFS(m.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[name] = read(m.t, m.dir, name)
			if info, err := d.Info(); err != nil || info.Mode() != 0o600 {
				m.t.Errorf("others may read %s: %v", name, err)
			}
		}
		return err
	}))
	return files
}

func (m *machine) join(start bool, secrets ...entries) (string, error) {
	s, err := ReadSecrets(strings.NewReader(listText(secrets...)))
	must(m.t, err)
	var out strings.Builder
	err = m.JoinRouter(m.t.Context(), s, start, &out)
	return out.String(), err
}

func published(id, protocol string) report.Entry {
	return report.Entry{ID: id, Protocol: protocol, PublishedTo: []string{"worker-1"}}
}

func TestJoinRouterReplacesAnEarlierJoinAndIsRepeatable(t *testing.T) {
	m, cert := newMachine(t, twoPools), certSecret(t, certs.HostDir)
	m.volumes = []report.Entry{published("vault/a", "nfs"), published("open/b", "iscsi"), {ID: "vault/c", Protocol: "iscsi"}}
	m.write("tarn.env", "TARN_ARGS=--events\nTARN_KUBECONFIG=/a\nTARN_KEY_SERVICE_PORT=19806\n")
	for _, name := range []string{"kubeconfig", "cluster-token", "cluster-ca.crt"} {
		m.write(name, "old")
	}
	want := map[string]string{
		"tarn.yaml": read(t, m.dir, "tarn.yaml") + "\ndirectory:\n  address: 9806\n\nrouter:\n  port: 9802\n", "tarn.env": "TARN_ARGS=--events\n",
		"master.key": clusterKey.Hex() + "\n", "master.key." + ownKey.Fingerprint(): ownKey.Hex() + "\n",
	}
	for name, text := range cert {
		want["certs/host/"+name] = string(text)
	}
	for range 2 {
		_, err := m.join(true, cert, keySecret)
		if got := m.files(); err != nil || !maps.Equal(got, want) || m.systemd.verbs != "disable stop enable restart " {
			t.Fatalf("%v, after %s: %q", err, m.systemd.verbs, got)
		}
		m.systemd.verbs, m.volumes = "", []report.Entry{published("vault/c", "iscsi")}
	}
}

func TestJoinRouterKeepsTheKeyIfTheInputHasNone(t *testing.T) {
	m := newMachine(t, twoPools)
	out, err := m.join(false, certSecret(t, certs.HostDir))
	if err != nil || m.files()["master.key"] != ownKey.Hex()+"\n" || !strings.Contains(out, "no master key") || m.systemd.verbs != "" {
		t.Errorf("%v, after %q: %s", err, m.systemd.verbs, out)
	}
}

func TestJoinRouterAcceptsAStandbyWithoutAKey(t *testing.T) {
	m := newMachine(t, twoPools+"directory: {address: 9806}")
	m.unreadable = errors.New("the pool is absent")
	cert := certSecret(t, certs.HostDir)
	m.write("certs/host/ca.crt", string(cert[certs.CAFile]))
	must(t, os.Remove(filepath.Join(m.dir, "master.key")))
	if _, err := m.join(true, cert, keySecret); err != nil || m.files()["master.key"] != clusterKey.Hex()+"\n" {
		t.Errorf("the key was not stored: %v", err)
	}
}

func TestJoinRouterRefusesWithoutAChange(t *testing.T) {
	cert, other := certSecret(t, certs.HostDir), certSecret(t, certs.HostDir)
	for want, c := range map[string]struct {
		settings   string
		volume     report.Entry
		unreadable error
	}{
		"tarn init":                {},
		"remove kubeconfig":        {settings: twoPools + "kubeconfig: /a"},
		"set router.port to 9802":  {settings: twoPools + "router: {port: 0}"},
		"vault/a is in use with":   {settings: twoPools, volume: published("vault/a", "iscsi")},
		"vault/b is in use with":   {settings: twoPools, volume: published("vault/b", "nvme")},
		"vault/bad is in use with": {settings: twoPools, volume: report.Entry{ID: "vault/bad", Protocol: "iscsi", Export: report.ExportUnknown}},
		"absent: make the pool":    {settings: twoPools, unreadable: errors.New("absent")},
		"may be in use: suspended": {settings: twoPools + "directory: {address: 9806}", unreadable: errors.New("suspended")},
		"another CA":               {settings: twoPools + "directory: {address: 9806}", volume: published("vault/a", "nfs")},
	} {
		m := newMachine(t, c.settings)
		m.volumes, m.unreadable = []report.Entry{c.volume}, c.unreadable
		m.write("certs/host/ca.crt", string(other[certs.CAFile]))
		before := m.files()
		if _, err := m.join(true, cert, keySecret); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(m.files(), before) || m.systemd.verbs != "" {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
}

func TestJoinRouterPrintsEntriesThatARouterAccepts(t *testing.T) {
	cert := certSecret(t, certs.HostDir)
	for directory, want := range map[string]string{
		"":                                 "192.0.2.11:9806 [2001:db8::11]:9806",
		"directory: {address: 7000}":       "192.0.2.11:7000 [2001:db8::11]:7000",
		"directory: {address: 192.0.2.99}": "192.0.2.99:9806",
		"directory: {address: 9806, servers: [a, 'b:7000']}": "a:9806 b:7000",
	} {
		out, err := newMachine(t, twoPools+directory).join(false, cert)
		must(t, err)
		_, lines, _ := strings.Cut(out, "values:\n")
		c := config.Default()
		must(t, c.Parse("values", "mode: router\nrouter:\n  pools:\n"+lines))
		must(t, c.Complete())
		if got := strings.Join(c.Routing.Servers(), " "); got != want || len(c.Routing.Pools) != 2 {
			t.Errorf("%q: got %s, want %s", directory, lines, want)
		}
	}
}

func TestJoinRouterReportsADaemonThatDoesNotStart(t *testing.T) {
	m := newMachine(t, twoPools)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.Ping = func(context.Context, config.Config) error {
		cancel()
		return errors.New("not running")
	}
	s, err := ReadSecrets(strings.NewReader(listText(certSecret(t, certs.HostDir))))
	must(t, err)
	if err := m.JoinRouter(ctx, s, true, io.Discard); err == nil || !strings.Contains(err.Error(), "not running: see `journalctl") {
		t.Errorf("got %v", err)
	}
}
