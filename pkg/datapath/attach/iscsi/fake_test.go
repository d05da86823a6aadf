package iscsi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/renameio/v2"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakedeadline"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// fakes are the tools that this test binary imitates when it runs under their name. Their
// state is in the directory $TARN_FAKE: a sysfs tree, open-iscsi's database, the available
// targets and the injected faults.
var fakes = map[string]func(world, []string) int{
	"iscsiadm": fakeIscsiadm, "write": fakeWrite, "flush": fakeFlush,
	"multipath": fakeMultipath, "multipathd": fakeMultipathd, "modprobe": fakeModprobe,
	"dmsetup": fakeDmsetup,
}

func TestMain(m *testing.M) {
	tool := filepath.Base(os.Args[0])
	if fake, ok := fakes[tool]; ok {
		w := world(os.Getenv("TARN_FAKE"))
		w.add("calls", tool+" "+strings.Join(os.Args[1:], " "))
		if w.mode(tool) == "hang" {
			w.hang()
		}
		os.Exit(fake(w, os.Args[1:]))
	}
	code := m.Run()
	if err := afterAll(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// afterAll removes the fixtures that all tests share.
var afterAll = func() error { return nil }

// world is the directory of the fakes.
type world string

// server is a target that answers at a portal.
type server struct {
	Serial string
	// Initiator is the name that may log in.
	Initiator string
	User, Password,
	MutualUser, MutualPassword string
	// Exit, if not 0, is the exit status of a login.
	Exit int
	// NoDisk: the LUN does not appear until the host is scanned for it.
	NoDisk bool
}

const (
	testIQN       = "iqn.2026-01.io.github.tarn-csi:a:0123456789abcdef0123456789abcdef"
	testInitiator = "iqn.2026-01.io.github.tarn-csi:a:node:worker-1"
	testSerial    = "0123456789abcdef0123456789abcdef"
	testPortal    = "192.0.2.10:3260"
)

func testTarget() attach.Target {
	return attach.Target{IQN: testIQN, Portals: []string{testPortal}, LUN: 1, Serial: testSerial, Initiator: testInitiator}
}

func newWorld(t *testing.T) world {
	t.Helper()
	w := world(t.TempDir())
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"bin", "etc", "dev", "proc/net", "sys/class/iscsi_session", "sys/class/iscsi_transport/tcp", "sys/class/scsi_host"} {
		w.mkdir(dir)
	}
	for tool := range fakes {
		w.link(self, "bin/"+tool)
	}
	w.set("proc/net/unix", "Num RefCount\n0: 0 @ISCSIADM_ABSTRACT_NAMESPACE\n")
	t.Setenv("PATH", w.path("bin"))
	t.Cleanup(func() {
		if w.get("survived") != "" {
			t.Error("a tool that hung was not killed")
		}
	})
	t.Setenv("TARN_FAKE", string(w))
	t.Setenv("GORACE", "atexit_sleep_ms=0") // else each fake lasts a second under the race detector
	return w
}

// serve sets the available targets, keyed by portal.
func (w world) serve(servers map[string]server) {
	b, err := json.Marshal(servers)
	if err != nil {
		panic(err)
	}
	w.set("servers", string(b))
}

func (w world) servers() map[string]server {
	servers := map[string]server{}
	_ = json.Unmarshal([]byte(w.get("servers")), &servers)
	return servers
}

func open() server { return server{Serial: testSerial, Initiator: testInitiator} }

func (w world) attacher(log io.Writer) *Attacher {
	l := logrus.New()
	l.SetOutput(log)
	l.SetLevel(logrus.TraceLevel)
	a := New(run.New(l), Config{Names: testNames(), LoginTimeout: time.Second})
	a.sys, a.dev, a.udev, a.proc = w.path("sys"), w.path("dev"), w.path("udev"), w.path("proc")
	a.multipathDir = w.path("multipath")
	a.responds = func(_ context.Context, address string) bool { return w.servers()[address] != server{} }
	a.kernel = fakeCalls{a.run}
	a.unbind = func(s session) error { w.close(filepath.Base(s.dir)); return nil }
	a.databases = []string{w.path("etc"), w.path("no-such-database")}
	a.lock.path, a.lock.orphanAge = w.path("lock.write"), 20*time.Millisecond
	a.deviceTimeout, a.unlistedTimeout, a.busyTimeout = 2*time.Second, 200*time.Millisecond, 300*time.Millisecond
	a.isClaimed = func(path string) bool { return w.mode("claimed "+filepath.Base(path)) != "" }
	a.number = func(path string) (major, minor uint32, ok bool) {
		b, err := os.ReadFile(path)
		if err != nil {
			return 0, 0, false
		}
		major, minor, err = blockdev.ParseNumber(strings.TrimSpace(string(b)))
		return major, minor, err == nil
	}
	a.processes = procs.Reader{Dir: a.proc, Timeout: time.Minute, Stat: func(link string) (procs.File, bool) {
		major, minor, ok := a.number(link)
		return procs.File{BlockDevice: unix.Mkdev(major, minor)}, ok
	}}
	return a
}

// process creates a fake process with a file open on a filesystem of the given type.
func (w world) process(pid int, fsType, file string) {
	dir := fmt.Sprintf("proc/%d", pid)
	w.set(dir+"/comm", "worker\n")
	w.set(dir+"/mountinfo", "1 0 259:1 / / rw - ext4 /dev/root rw\n7 1 0:6 / /dev rw - "+fsType+" udev rw\n")
	w.link(fmt.Sprintf("mnt:[%d]", pid), dir+"/ns/mnt")
	w.link("socket:[1]", dir+"/fd/0")
	w.link(file, dir+"/fd/3")
	w.link("/no-program", dir+"/exe")
	w.set(dir+"/maps", "")
}

// mounted gives the attacher a mount table of its own.
func mounted(a *Attacher, infos ...mount.Info) {
	a.mounts = fixedMounts(infos)
}

func (w world) path(name string) string { return filepath.Join(string(w), name) }

func (w world) mode(tool string) string { return w.get(tool + ".mode") }

func (w world) get(name string) string {
	b, _ := os.ReadFile(w.path(name))
	return string(b)
}

// set writes a file atomically, as udev and the kernel do.
func (w world) set(name, content string) {
	must(os.MkdirAll(filepath.Dir(w.path(name)), 0o755))
	must(renameio.WriteFile(w.path(name), []byte(content), 0o600))
}

func (w world) add(name, line string) {
	f, err := os.OpenFile(w.path(name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	must(err)
	defer f.Close()
	fmt.Fprintln(f, line)
}

func (w world) mkdir(name string) { must(os.MkdirAll(w.path(name), 0o755)) }

func (w world) link(to, name string) {
	must(os.MkdirAll(filepath.Dir(w.path(name)), 0o755))
	must(os.Symlink(to, w.path(name)))
}

func (w world) remove(name string) { must(os.RemoveAll(w.path(name))) }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// calls returns the started commands that hold the text.
func (w world) calls(text string) []string {
	var list []string
	for line := range strings.Lines(w.get("calls")) {
		if line = strings.TrimSpace(line); strings.Contains(line, text) {
			list = append(list, line)
		}
	}
	return list
}

// sessionsLeft returns the sessions in the fake sysfs.
func (w world) sessionsLeft() []string {
	list, err := filepath.Glob(w.path("sys/class/iscsi_session/session*"))
	must(err)
	return list
}

func (w world) recordsLeft() []string {
	var list []string
	must(filepath.Walk(w.path("etc"), func(path string, fi os.FileInfo, err error) error {
		if err == nil && !fi.IsDir() && filepath.Base(filepath.Dir(path)) != "ifaces" {
			list = append(list, path)
		}
		return err
	}))
	return list
}

var credentials = &chap.Credentials{
	User: "worker-1", Password: "sentinel-password", MutualUser: "tarn", MutualPassword: "sentinel-mutual",
}

func withCHAP() server {
	s := open()
	s.User, s.Password = credentials.User, credentials.Password
	s.MutualUser, s.MutualPassword = credentials.MutualUser, credentials.MutualPassword
	return s
}

// testOrphan is the target that Attachments reports for testIQN.
var testOrphan = attach.Target{IQN: testIQN, LUN: 1, Serial: testSerial, Initiator: testInitiator}

func testNames() Names {
	scheme, err := volume.NewIQNScheme("iqn.2026-01.io.github.tarn-csi", "a")
	if err != nil {
		panic(err)
	}
	return Names{Scheme: scheme, Node: "worker-1"}
}

// hang blocks a fake tool until it is killed. A tool that survives leaves a file, which fails the test.
func (w world) hang() {
	w.set("hung", "yes")
	time.Sleep(testpoll.DefaultLimit)
	w.set("survived", "yes")
}

// untilHung returns a context whose deadline passes when a tool hangs.
func (w world) untilHung(t *testing.T) context.Context {
	return fakedeadline.When(t, "a tool that hangs", func() bool { return w.get("hung") != "" })
}
