package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/poll"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listeners returns the paths and the ports on which this process listens.
func listeners(t *testing.T) map[string]bool {
	files, err := os.ReadDir("/proc/self/fd")
	succeed(t, err)
	found := map[string]bool{}
	for _, f := range files {
		fd, err := strconv.Atoi(f.Name())
		succeed(t, err)
		if accepts, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err != nil || accepts == 0 {
			continue
		}
		switch address, _ := unix.Getsockname(fd); a := address.(type) { // the file can be closed by now
		case *unix.SockaddrUnix:
			found[a.Name] = true
		case *unix.SockaddrInet4:
			found[strconv.Itoa(a.Port)] = true
		case *unix.SockaddrInet6:
			found[strconv.Itoa(a.Port)] = true
		}
	}
	return found
}

func loopbackListener(t *testing.T) (net.Listener, int) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	succeed(t, err)
	return l, l.Addr().(*net.TCPAddr).Port
}

// brokenPort returns a port of the test that closes each connection.
func brokenPort(t *testing.T) int {
	l, port := loopbackListener(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
	return port
}

func freePort(t *testing.T) int {
	l, port := loopbackListener(t)
	succeed(t, l.Close())
	return port
}

// holderConfig returns the configuration of a router with a list of hosts. As in the chart, its sidecars share the folder csi.
func holderConfig(t *testing.T) config.Config {
	dir, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	succeed(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := config.Default()
	succeed(t, c.Parse("router.yaml", fmt.Sprintf(`{mode: router, hostName: r, endpoint: %[1]s/csi/csi.sock, runDir: %[1]s/csi/run, stateDir: %[1]s/state,
masterKeyFile: %[1]s/master.key, hosts: [{name: a, address: 127.0.0.1, directoryPort: %d, routerPort: %d, pools: [{name: tank}]}]}`, dir, brokenPort(t), brokenPort(t))))
	succeed(t, c.Complete())
	return c
}

// startHolder runs the daemon until the test ends, and returns when it has a CA.
func startHolder(t *testing.T, c config.Config) {
	ended := make(chan error, 1)
	go func() { ended <- Run(t.Context(), c, quiet.Logger()) }()
	t.Cleanup(func() { succeed(t, <-ended) })
	poll.Until(t, "the router has a CA and both sockets", func() bool {
		rows, listErr := api.CallHolder(t.Context(), c, api.ListMachines, admin.None{})
		_, err := api.CallHolder(t.Context(), c, api.CollectSecrets, admin.None{})
		return listErr == nil && err == nil && slices.ContainsFunc(rows, func(r authority.Row) bool { return r.HoldsCA })
	})
}

func TestTheSecurityPageListsEachListenerOfARouter(t *testing.T) {
	c := holderConfig(t)
	metrics, keys := freePort(t), freePort(t)
	c.HTTPAddress, c.Kubeconfig = fmt.Sprint("127.0.0.1:", metrics), fakekube.Kubeconfig(t, &fakekube.Cluster{})
	c.KeyService.Port, c.KeyService.Addresses = int64(keys), []string{"127.0.0.1"}
	before := listeners(t)
	startHolder(t, c)
	poll.Until(t, "the key service listens", func() bool { return listeners(t)[strconv.Itoa(keys)] })

	page, err := os.ReadFile("../../docs/security.md")
	succeed(t, err)
	directories := map[string]string{"`endpoint`": filepath.Dir(c.RunDir), "`runDir`": c.RunDir, "`stateDir`": c.StateDir}
	documented := map[string]string{} // by a pattern
	for _, row := range markdown.Table(string(page), "Socket") {
		for word, dir := range directories {
			if strings.Contains(row["Directory"], word) {
				documented[filepath.Join(dir, strings.Trim(row["Socket"], "`"))] = row["Socket"]
			}
		}
	}
	for _, row := range markdown.Table(string(page), "Port") {
		for service, port := range map[string]int{"[Key service]": keys, "[Metrics": metrics} {
			if strings.HasPrefix(row["Service"], service) {
				documented[strconv.Itoa(port)] = service
			}
		}
	}
	for address := range listeners(t) {
		count := len(documented)
		maps.DeleteFunc(documented, func(pattern, _ string) bool {
			matches, err := filepath.Match(pattern, address)
			return matches && err == nil
		})
		if len(documented) == count && !before[address] {
			t.Errorf("the page lacks the listener %s", address)
		}
		if info, err := os.Stat(address); filepath.IsAbs(address) && !before[address] && (err != nil || info.Mode().Perm() != 0o600) {
			t.Errorf("%s is not private: %v", address, err)
		}
	}
	if len(documented) > 0 {
		t.Errorf("the router does not listen on %v", documented)
	}
	if info, err := os.Stat(c.StateDir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("stateDir is not private: %v", err)
	}
}

// A storage host needs ZFS, so only the source shows its listeners here. test/manifests compares their ports with the page.
func TestTheSecurityPageListsEachListenerOfTheSource(t *testing.T) {
	page, err := os.ReadFile("../../docs/security.md")
	succeed(t, err)
	// The demo only looks for a free port. Each other call has a text of its row.
	rows := map[string][]string{
		"datapath/attach/iscsi/redirect/redirect.go": {"The iSCSI redirector"}, "cli/demo/host.go": {""}, "cli/join/token.go": {"during its join"},
		"daemon/admin.go": {"`admin-*.sock`", "`config-*.sock`", "`holder-*.sock`"}, "daemon/daemon.go": {"`csi.sock`"}, "daemon/provider.go": {"`kms.sock`"},
		"daemon/directory.go": {"| [Directory]"}, "daemon/http.go": {"| [Metrics"}, "daemon/keyservice.go": {"| [Key service]"},
		"daemon/replication.go": {"| Replication | The"}, "daemon/routed.go": {"| [Calls of routers]"}, "cli/plugin/viewer/viewer.go": {"| [`kubectl tarn ui`]"},
	}
	call, source := regexp.MustCompile(`\w\.Listen(TCP|UDP|Unix|Packet)?\("|ListenAndServe|:= listen\((c\.|socket)|\tserveCommands\(`), os.DirFS("..")
	succeed(t, fs.WalkDir(source, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(source, name)
		if calls := call.FindAll(text, -1); len(calls) != len(rows[name]) {
			t.Errorf("%s has %d listeners, but the rows %q", name, len(calls), rows[name])
		}
		for _, row := range rows[name] {
			if !strings.Contains(string(page), row) {
				t.Errorf("the page lacks %q for %s", row, name)
			}
		}
		return err
	}))
}

// allCalls returns the name of each call that package api defines.
func allCalls(t *testing.T) (names []string) {
	files, err := filepath.Glob("api/*.go")
	succeed(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		succeed(t, err)
		for _, match := range regexp.MustCompile(`Method.* = "([\w/-]+)"`).FindAllStringSubmatch(string(text), -1) {
			names = append(names, match[1])
		}
	}
	return names
}

func TestNoSocketOfTheSidecarsReturnsAKey(t *testing.T) {
	c := holderConfig(t)
	master, err := chap.CreateKey(c.MasterKeyFile)
	succeed(t, err)
	startHolder(t, c)
	guest := authority.Guest{Role: certs.Host, Name: "a", ValidFor: time.Hour}
	token, inviteErr := api.CallHolder(t.Context(), c, api.InviteMachine, guest)
	all, collectErr := api.CallHolder(t.Context(), c, api.CollectSecrets, admin.None{})
	var saved struct{ CA json.RawMessage }
	succeed(t, errors.Join(inviteErr, collectErr, json.Unmarshal(all.Authority, &saved)))
	secrets := append(regexp.MustCompile(`[\w+/]{40,}`).FindAllString(string(saved.CA), -1), master.Hex(), token)
	if len(secrets) == 2 {
		t.Fatal("the holder's socket has not returned the CA")
	}
	ledger, err := os.ReadFile(machines.AuthorityFile(c))
	succeed(t, err)

	var answered []string
	for _, name := range allCalls(t) {
		request := map[string]any{string(api.InviteMachine): guest, string(api.AllowMachine): "a", string(api.RemoveMachine): authority.Target{Name: "a"}}[name]
		answer, err := admin.Method[any, admin.None, json.RawMessage](name).Call(t.Context(), api.SummarySocket(c), request, nil)
		text := fmt.Sprint(string(answer), err)
		if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(text, secret) }) {
			t.Errorf("%s returns a secret", name)
		}
		if !strings.Contains(text, "does not offer") {
			answered = append(answered, name)
		}
	}
	slices.Sort(answered)
	// Before you add a call, check that a sidecar may make it.
	want := []string{
		"cluster/explain-claim", "cluster/id", "cluster/plan-recovery", "cluster/recover", "config/summary",
		"daemon/page", "daemon/problems", "daemon/state", "machines/has-socket", "machines/list",
		"router/routes",
	}
	if !slices.Equal(answered, want) {
		t.Errorf("the sidecars' socket answers %q, want %q", answered, want)
	}
	if after, err := os.ReadFile(machines.AuthorityFile(c)); err != nil || string(after) != string(ledger) {
		t.Errorf("a call has changed the CA or its records: %v", err)
	}
}

func TestACommandExplainsAMissingHolderSocket(t *testing.T) {
	var podOfHost, starting admin.Server
	holder := authority.New(authority.Config{})
	api.HandleSharedCalls(&podOfHost, nil)
	api.HandleSharedCalls(&starting, holder)
	for commands, want := range map[*admin.Server]string{
		&podOfHost: "does not hold the CA", &starting: "the daemon is not running",
	} {
		c := holderConfig(t)
		l, err := listen(api.SummarySocket(c))
		succeed(t, err)
		server, served := commands.HTTP(t.Context()), make(chan error, 1)
		go func() { served <- server.Serve(l) }()
		_, err = api.CallHolder(t.Context(), c, api.RestoreCA, json.RawMessage("{}"))
		// After ErrNotRunning, a restore writes the CA's file by itself.
		if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, admin.ErrNotRunning) != (commands == &starting) {
			t.Errorf("got %v, want %q", err, want)
		}
		if succeed(t, server.Close()); !errors.Is(<-served, http.ErrServerClosed) {
			t.Error("the server has failed")
		}
	}
}
