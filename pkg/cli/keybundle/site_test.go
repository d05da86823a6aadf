package keybundle

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

const (
	passphrase = "correct horse battery"
	pairKey    = "corosync/authkey"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mentions(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is missing in: %v", part, got)
		}
	}
}

// site is a machine whose files are in one directory. It is also the API server for that machine.
type site struct {
	config.Config
	t       *testing.T
	output  string
	secrets sync.Map
}

func newHost(t *testing.T) *site {
	dir, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &site{Config: config.Default(), t: t}
	s.Mode, s.StateDir, s.RunDir, s.Pools = config.Controller, dir, dir, []config.Pool{{Name: "tank", CHAP: "derived"}}
	s.MasterKeyFile, s.KMSKeyFile = dir+"/master.key", dir+"/kms.keys"
	s.KMS = []config.KMS{{Name: "local", Endpoint: "unix://" + dir + "/run/tarn/kms.sock"}}
	s.Backup.Targets = []config.BackupTarget{{Name: "near", Repository: "/backups", Secrets: dir + "/near.env"}, {Name: "far", Secrets: dir + "/far"}}
	return s
}

// plainFiles are the files of withKeys, except for the KMS keys.
var plainFiles = []string{"master.key", "near.env", "far/RESTIC_PASSWORD", "far/RCLONE_CONFIG"}

func (s *site) withKeys(digit string) *site {
	for i, text := range []string{strings.Repeat(digit, 64) + "\n", "# near\nRESTIC_PASSWORD=near" + digit, "far" + digit, "[remote]\n"} {
		s.write(plainFiles[i], text)
	}
	_, err := provider.Rotate(s.t.Context(), s.KMSKeyFile)
	check(s.t, err)
	return s
}

func (s *site) inCluster() *site {
	if s.MasterKeySecret, s.Kubeconfig = "master", fakekube.Kubeconfig(s.t, s); s.HasPools() {
		s.HostRoot = s.t.TempDir()
	}
	return s
}

// ServeHTTP grants the chart's rights: to create Secrets, and to read the master key.
func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var secret struct {
		Metadata struct{ Name string }
		Data     entries `json:"data"`
	}
	if r.Method == http.MethodPost && json.NewDecoder(r.Body).Decode(&secret) == nil {
		if _, exists := s.secrets.LoadOrStore(secret.Metadata.Name, secret.Data); exists {
			w.WriteHeader(http.StatusConflict)
		}
	} else if r.Method != http.MethodGet || filepath.Base(r.URL.Path) != "master" {
		w.WriteHeader(http.StatusForbidden)
	} else if secret.Data = s.secret("master"); secret.Data == nil {
		w.WriteHeader(http.StatusNotFound)
	}
	json.NewEncoder(w).Encode(secret)
}

func (s *site) secret(name string) entries {
	value, _ := s.secrets.Load(name)
	data, _ := value.(entries)
	return data
}

func (s *site) write(name, text string) {
	path := filepath.Join(s.StateDir, name)
	check(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(s.t, os.WriteFile(path, []byte(text), 0o600))
}

// read returns "" for a missing file.
func (s *site) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.StateDir, name))
	return string(text)
}

func (s *site) kmsKey() string {
	words := strings.Fields(s.read("kms.keys"))
	return words[len(words)-1]
}

func (s *site) open() Machine {
	s.output = ""
	m, err := Open(s.Config, func(line ...any) { s.output += fmt.Sprintln(line...) })
	check(s.t, err)
	m.pairKeyFile = filepath.Join(s.StateDir, pairKey)
	return m
}

// save skips the slow encryption.
func (s *site) save() Bundle {
	text, err := json.Marshal(s.open().collect(s.t.Context()))
	check(s.t, err)
	b, err := parse(text)
	check(s.t, err)
	return b
}

var chartOptions = Options{Secrets: map[string]string{"kms": "kms", "backup/near": "near", "backup/far": "far"}}

func (s *site) restore(b Bundle) error { return s.open().Restore(s.t.Context(), b, chartOptions) }

// serve answers commands as the daemon of a holder with a new CA does.
func (s *site) serve() *authority.Service {
	id, err := member.Open(s.Config, &certs.Source{})
	check(s.t, err)
	cfg, err := authority.ConfigOf(s.Config, id, quiet.Logger())
	check(s.t, err)
	ca, err := certs.NewAuthority()
	check(s.t, err)
	holder := authority.New(cfg)
	text, err := json.Marshal(ledger{ca, machines.Roster{}})
	check(s.t, err)
	check(s.t, holder.Restore(s.t.Context(), text))
	var commands admin.Server
	api.HandleBundles(&commands, holder)
	l, err := net.Listen("unix", api.HolderSocket(s.Config))
	check(s.t, err)
	server := commands.HTTP(s.t.Context())
	go server.Serve(l)
	s.t.Cleanup(func() { server.Close() })
	return holder
}

type ledger struct {
	CA     *certs.Authority
	Roster machines.Roster
}

func (s *site) ledger() (l ledger) {
	check(s.t, json.Unmarshal([]byte(s.read("authority.json")), &l))
	return l
}

func (s *site) record(r machines.Record) {
	l := s.ledger()
	check(s.t, l.Roster.Put(l.CA, r))
	text, err := json.Marshal(l)
	check(s.t, err)
	s.write("authority.json", string(text))
}
