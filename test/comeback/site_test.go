//go:build guest

// Package comeback tests that a node cannot write through a publication that has ended, even if the volume returns to that node.
// One guest is both storage host and node, and nftables cuts the link between them. All timeouts have their installed values.
// The cases with a second node are in test/system/nodes.
package comeback

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

var program = flag.String("program", "bin/tarn", "the version of Tarn to test, relative to the repository")

// releasedProgram is the last version whose publications have no numbers.
const releasedProgram = "bin/tarn-0.6.0"

const secondAddress = "127.0.0.2"

// TestMain gives the NFS server its installed lease, which guests shorten. The short form keeps theirs, because a restart can cost a whole grace period.
func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		os.Exit(m.Run())
	}
	restartNFS := func(lease string) {
		if err := realhost.Run("env", "NFS_LEASE="+lease, "../../hack/vm/services", "restart", "nfs"); err != nil {
			log.Fatal(err)
		}
	}
	restartNFS("90")
	code := m.Run()
	restartNFS("")
	os.Exit(code)
}

// settings describes a site.
type settings struct {
	// chap is the pool's setting of that name.
	chap string
	// twoPaths gives the pool a second address, and turns on multipath.
	twoPaths bool
	// directory makes the node subscribe to the host's directory.
	directory bool
	// releasedHost and releasedNode start that daemon with releasedProgram.
	releasedHost, releasedNode bool
	// hostFlags are further flags of the host's daemon.
	hostFlags []string
}

// site is a pool with two daemons, one for the storage host and one for the node.
type site struct {
	settings
	t          *testing.T
	pool       realdaemon.Pool
	host, node *realdaemon.Daemon
	isCut      bool
}

// sites counts the sites. Each has its own names, so that the remains of a failed test do not affect the next.
var sites int

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inRepository(t *testing.T, path string) string {
	t.Helper()
	root, err := realdaemon.Root()
	must(t, err)
	return filepath.Join(root, path)
}

// newSite starts a site. The test fails if its volumes leave anything behind.
func newSite(t *testing.T, protocol string, with settings) *site {
	t.Helper()
	sites++
	name := fmt.Sprint("comeback", sites)
	dir, err := os.MkdirTemp("", name+"-")
	must(t, err)
	s := &site{settings: with, t: t, pool: realdaemon.Pool{Name: name, Dir: dir}}
	must(t, s.pool.Up(t.Context()))
	before, err := realdaemon.State(s.pool, dir)
	must(t, err)
	if with.twoPaths {
		s.addSecondPath()
	}
	s.configure(protocol)
	t.Cleanup(func() { s.remove(before) })
	s.start(s.host)
	if with.directory {
		must(t, s.host.Admit(t.Context(), s.node, certs.Node, "node-1"))
	}
	s.start(s.node)
	return s
}

func (s *site) addSecondPath() {
	services := inRepository(s.t, "hack/vm/services")
	realhost.Sh(s.t, "ip", "address", "add", secondAddress+"/8", "dev", "lo")
	s.t.Cleanup(func() { realhost.Sh(s.t, "ip", "address", "delete", secondAddress+"/8", "dev", "lo") })
	realhost.Sh(s.t, services, "start", "multipath")
	s.t.Cleanup(func() { realhost.Sh(s.t, services, "stop", "multipath") })
}

func (s *site) configure(protocol string) {
	dir := s.pool.Dir
	masterKey, nodeKey := filepath.Join(dir, "master.key"), filepath.Join(dir, "node.key")
	master, err := chap.CreateKey(masterKey)
	must(s.t, err)
	must(s.t, os.WriteFile(nodeKey, []byte(chap.NodeKey(master, "node-1").Hex()), 0o600))

	pool := "name: p, parent: " + s.pool.Parent() + ", addresses: [" + realdaemon.Address + "]"
	if s.twoPaths {
		pool = strings.TrimSuffix(pool, "]") + ", " + secondAddress + "], multipath: true"
	}
	if s.chap != "" {
		pool += ", chap: " + s.chap
	}
	daemon := func(mode, config string, isReleased bool, flags ...string) *realdaemon.Daemon {
		file, binary := filepath.Join(dir, mode+".yaml"), inRepository(s.t, *program)
		must(s.t, os.WriteFile(file, []byte("mode: "+mode+"\n"+realdaemon.SettingsFor(protocol)+config), 0o600))
		d := &realdaemon.Daemon{Dir: filepath.Join(dir, mode), Binary: binary, CommandBinary: binary, Args: append(flags, "--config", file, "--instance", s.pool.Name)}
		if isReleased {
			d.Binary = inRepository(s.t, releasedProgram)
		}
		return d
	}
	s.host = daemon("controller", "pools: [{"+pool+"}]\n", s.releasedHost, append(s.hostFlags, "--master-key-file", masterKey)...)
	s.node = daemon("node", "nodeName: node-1\n", s.releasedNode, "--node-key-file", nodeKey, "--node-address", realdaemon.Address)
	if s.directory {
		must(s.t, s.host.Configure(realdaemon.OneHost))
	}
}

func (s *site) remove(before []string) {
	t := s.t
	if t.Failed() {
		s.diagnose()
	} else {
		for _, dir := range []string{s.pool.Dir, s.host.Dir, s.node.Dir} {
			if err := poll.Wait(context.Background(), "the removal of the volumes", func() error { return realdaemon.NothingLeft(s.pool, dir, before) }); err != nil {
				t.Error(err)
				s.diagnose()
				break
			}
		}
	}
	s.node.Kill()
	s.host.Kill()
	if t.Failed() {
		return // destroying a pool that is still in use could hang
	}
	realhost.Unmounting(t, "zpool", "destroy", s.pool.Name)
	must(t, realdaemon.RemoveDir(s.pool.Dir))
}

func (s *site) diagnose() {
	last := func(text string, n int) string {
		lines := slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool { return strings.Contains(line, "level=debug") })
		return strings.Join(lines[max(0, len(lines)-n):], "")
	}
	kernel, err := realhost.Output("dmesg")
	s.t.Logf("--- the host\n%s--- the node\n%s--- the kernel (%v)\n%s", last(s.host.Log(), 25), last(s.node.Log(), 40), err, last(kernel, 40))
}

func (s *site) start(d *realdaemon.Daemon) {
	s.t.Helper()
	if err := d.Start(s.t.Context()); err != nil {
		s.t.Fatalf("%v\n%s", err, d.Log())
	}
}

// restart restarts a daemon with the version under test.
func (s *site) restart(d *realdaemon.Daemon) {
	s.t.Helper()
	must(s.t, d.Stop(s.deadline()))
	d.Binary = inRepository(s.t, *program)
	s.start(d)
}

// deadline returns the context of a call, with the kubelet's timeout. It also works during the test's cleanup.
func (s *site) deadline() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

// cut drops all packets of NFS, iSCSI, NVMe and the directory, in both directions.
func (s *site) cut() {
	const ports = "{ 2049, 3260, 4420, 9806 }"
	realhost.Sh(s.t, "nft", "table inet cut { chain in { type filter hook input priority -400; tcp dport "+ports+" drop; tcp sport "+ports+" drop; }; }")
	s.isCut = true
	s.t.Cleanup(s.mend)
}

func (s *site) mend() {
	if s.isCut {
		s.isCut = false
		realhost.Sh(s.t, "nft", "delete table inet cut")
	}
}

var errHangs = errors.New("the operation hangs")

// bounded runs an operation that a dead mount could block without limit.
func bounded(operation func() error) error {
	done := make(chan error, 1)
	go func() { done <- operation() }()
	select {
	case err := <-done:
		return err
	case <-time.After(poll.DefaultLimit):
		return errHangs
	}
}
