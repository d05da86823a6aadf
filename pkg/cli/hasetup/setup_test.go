package hasetup

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

// diskBytes is not a multiple of DRBD's block size, like that of many real disks.
const diskBytes = minDiskBytes + 1024

const drbdFile, joinedFile = "/var/lib/tarn/drbd.res", "/etc/drbd.d/tarn-tank.res"

// machine is a fake host with empty disks and Debian's packages.
type machine struct {
	t                *testing.T
	name, root       string
	description      string
	cluster          fakeha.Pacemaker
	connected        string // DRBD's state once it is up
	listening        []string
	missing, failing string
	isRunning        bool
	options          Options
	adjustment       string // the commands that drbdadm would run
	slowAdjustments  int
	cacheErr         error
	sectorBytes      int

	commands []string
	cib      string
}

func newMachine(t *testing.T, name string) *machine {
	m := &machine{
		t: t, name: name, root: t.TempDir(), description: listOfHosts, cluster: fakeha.Pacemaker{NoPool: true},
		connected: fakeha.New, listening: []string{"192.0.2.12:5403"}, options: Options{Confirm: func(context.Context) error { return nil }},
	}
	for _, file := range []string{agentDir + "/tarn/pool", agentDir + "/tarn/disks", "/dev/watchdog", "/etc/hostid", "/etc/systemd/system/zfs-import.target.wants/zfs-import-scan.service"} {
		m.write(file, "")
	}
	m.write(corosyncFile, "nodelist {\n\tnode {\n\t\tring0_addr: 127.0.0.1\n\t\t#ring1_addr: 192.168.1.101\n\t}\n}\n")
	m.write(cibDir+"/cib.xml", `<cib><nodes><node id="1" uname="node1"/></nodes></cib>`)
	m.write("/etc/exports", "# /srv/homes hostname1(rw)\n\n")
	for _, disk := range []string{m.disk(0), m.disk(1), "/dev/drbd0", "/dev/drbd1"} {
		m.write(disk, "")
		m.must(os.Truncate(m.root+disk, diskBytes))
	}
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) disk(i int) string { return fmt.Sprint("/dev/disk/by-id/", m.name, i) }

func (m *machine) write(name, text string) {
	m.must(errors.Join(os.MkdirAll(filepath.Dir(m.root+name), 0o755), os.WriteFile(m.root+name, []byte(text), 0o600)))
}

func (m *machine) link(name, target string) {
	m.must(errors.Join(os.MkdirAll(filepath.Dir(m.root+name), 0o755), os.Symlink(target, m.root+name)))
}

func (m *machine) read(name string) string {
	text, err := readIfExists(m.root + name)
	m.must(err)
	return text
}

func (m *machine) writeAt(name string, offset int64, data []byte) {
	f, err := os.OpenFile(m.root+name, os.O_WRONLY, 0)
	m.must(err)
	_, err = f.WriteAt(data, offset)
	m.must(errors.Join(err, f.Close()))
}

func (m *machine) addMetadata(i int) {
	m.writeAt(m.disk(i), minDiskBytes-4096+60, binary.BigEndian.AppendUint32(nil, 0x8374026b))
}

func (m *machine) Run(_ context.Context, c run.Cmd) ([]byte, error) {
	line := strings.Replace(c.Tool+" "+strings.Join(c.Args, " "), "--config-file="+drbdFile+" ", "", 1)
	if skipsSysV := slices.Contains(c.Env, "SYSTEMCTL_SKIP_SYSV=1"); skipsSysV != strings.HasPrefix(line, "systemctl enable") {
		m.t.Errorf("%s: skipping the SysV scripts is %t", line, skipsSysV)
	}
	switch {
	case c.Tool == "crm_mon":
		return m.cluster.XML(), nil
	case strings.Contains(line, "is-active") && m.isRunning:
		return nil, nil
	case strings.Contains(line, "is-active") || m.failing != "" && strings.HasPrefix(line, m.failing):
		return nil, errors.New("the command fails")
	case strings.HasPrefix(line, "systemctl start pacemaker"):
		m.isRunning = true
	case strings.HasPrefix(line, "drbdadm create-md"):
		m.addMetadata(strings.Count(line, "1"))
	case strings.HasPrefix(line, "drbdadm adjust") && m.slowAdjustments > 0:
		m.slowAdjustments--
		return nil, errors.New("exit status 20: Command 'drbdsetup-84 connect tank-0' did not terminate within 5 seconds")
	case strings.HasPrefix(line, "drbdadm adjust"):
		m.write("/proc/drbd", fakeha.Proc(m.connected))
	case strings.HasPrefix(line, "drbdadm new-current-uuid"):
		m.connected = strings.ReplaceAll(m.connected, "Inconsistent", "UpToDate")
	case strings.HasPrefix(line, "zpool create"):
		m.writeAt("/dev/drbd0", 16<<10, []byte("label"))
		m.write("/proc/spl/kstat/zfs/"+newPool+"/state", "")
	case strings.HasPrefix(line, "zpool export"):
		m.must(os.RemoveAll(m.root + "/proc/spl"))
	case strings.HasPrefix(line, "drbdadm --dry-run"):
		return []byte(m.adjustment), nil
	case strings.HasPrefix(line, "zfs get"):
		return []byte("-\n"), nil
	case c.Tool == "cibadmin":
		m.cib, m.cluster.NoPool = string(c.Stdin), false
	}
	m.commands = append(m.commands, line)
	return nil, nil
}

// set adds settings to the first host's failover.
func (m *machine) set(settings string) {
	m.description = strings.Replace(m.description, "witness:", settings+", witness:", 1)
}

// setUp runs the command, and returns its output.
func (m *machine) setUp() (string, error) {
	if m.description != "" {
		m.write(config.DefaultFile, m.description)
	}
	var out strings.Builder
	m.commands = nil
	address := cmp.Or(map[string]string{"a": "192.0.2.10", "b": "192.0.2.11"}[m.name], "192.0.2.99")
	s := &setup{
		Options: m.options, values: values{Program: "/usr/bin/tarn"}, out: &out, root: m.root, hostname: m.name,
		addresses: []netip.Addr{netip.MustParseAddr(address)}, runner: m,
		disableCache: func(string) (bool, error) { return false, m.cacheErr },
		sectorBytes:  func(string) (int, error) { return m.sectorBytes, nil },
		answers:      func(_ context.Context, address string) bool { return slices.Contains(m.listening, address) },
		lookPath: func(tool string) (string, error) {
			if tool == m.missing {
				return "", errors.New("not found")
			}
			return tool, nil
		},
	}
	err := s.run(m.t.Context())
	return out.String(), err
}

func (m *machine) mustSetUp() string {
	m.t.Helper()
	out, err := m.setUp()
	m.must(err)
	return out
}

func (m *machine) ran(prefix string) bool {
	return slices.ContainsFunc(m.commands, func(line string) bool { return strings.HasPrefix(line, prefix) })
}

// secondHost returns host b with the keys of a finished host a.
func secondHost(t *testing.T) (a, b *machine) {
	a, b = newMachine(t, "a"), newMachine(t, "b")
	a.mustSetUp()
	for _, file := range []string{clusterKeyFile, "/var/lib/tarn/master.key"} {
		b.write(file, a.read(file))
	}
	return a, b
}

func TestOnlyATimeoutOfDRBDIsRetried(t *testing.T) {
	m := newMachine(t, "a")
	m.failing = "drbdadm adjust"
	if _, err := m.setUp(); err == nil {
		t.Error("the setup ignores a failure of drbdadm")
	}
	m.failing, m.slowAdjustments = "", 1
	if m.mustSetUp(); !m.ran("drbdadm adjust") {
		t.Errorf("the setup has run %q", m.commands)
	}
}

func TestBothHostsGetTheSameCluster(t *testing.T) {
	a, b := secondHost(t)
	if a.ran("zpool") || a.cib != "" || a.read(cibDir+"/cib.xml") != "" {
		t.Errorf("the first host has run %q, or has kept the sample cluster", a.commands)
	}
	b.mustSetUp()
	if !b.ran("zpool create -t tarn-new-pool -R /run/tarn-new-pool -o ashift=12 -O compression=on -O org.debian:periodic-trim=enable tank mirror /dev/drbd0 /dev/drbd1") || !b.ran("zfs create -p tarn-new-pool/csi") {
		t.Errorf("the second host has run %q", b.commands)
	}
	if !b.ran("systemctl disable --no-reload zfs-import-scan") {
		t.Error("the next boot would import the pool")
	}
	for _, file := range []string{corosyncFile, "/etc/default/sbd", "/etc/tarn/tarn.yaml", drbdFile} {
		if first := strings.ReplaceAll(a.read(file), "-peer a b 2", "-peer b a 2"); first == "" || first != b.read(file) {
			t.Errorf("%s differs:\n%s\n%s", file, first, b.read(file))
		}
	}
	if info, err := os.Stat(b.root + drbdFile); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("DRBD's secret is readable: %v, %v", info, err)
	}
	all := b.cib + b.read(corosyncFile) + b.read("/etc/default/sbd") + b.read(drbdFile)
	for _, want := range []string{
		"token: 5000", "sync_timeout: 10000", "SBD_WATCHDOG_TIMEOUT=15", `watchdog-timeout" value="30"`, `"stonith-timeout" value="60"`,
		"protocol C;", "fencing resource-and-stonith;", "ping-timeout 50;", `name="nfs_locks" value="true"`,
		"resource tank-1 {", "192.0.2.11:7791;", "max-buffers 32768;", `provider="tarn" type="disks"`,
	} {
		if !strings.Contains(all, want) {
			t.Errorf("no file has %s", want)
		}
	}
	b.must(xml.Unmarshal([]byte(b.cib), new(struct{})))
}

func TestSBDWaitsLongerThanCorosync(t *testing.T) {
	for _, watchdog := range []string{"/dev/watchdog", ha.Softdog} {
		m := newMachine(t, "a")
		m.set("watchdog: " + watchdog)
		m.mustSetUp()
		sbd, corosync := m.read(dropIn("sbd.service", true).path), m.read(dropIn("corosync.service", true).path)
		if !strings.Contains(sbd, "\nTimeoutStartSec=6min\n") || !strings.Contains(corosync, "\nTimeoutStartSec=5min\n") || strings.Contains(sbd, "softdog") != (watchdog == ha.Softdog) {
			t.Errorf("with %s:\n%s%s", watchdog, sbd, corosync)
		}
	}
}

func TestOnlyPacemakerStartsDRBD(t *testing.T) {
	m := newMachine(t, "a")
	m.write("/etc/systemd/system/multi-user.target.wants/drbd.service", "")
	for _, isServing := range []bool{false, true} {
		if m.mustSetUp(); !m.ran("systemctl disable --no-reload drbd") || m.ran("systemctl stop drbd") == isServing {
			t.Errorf("while serving is %t: %q", isServing, m.commands)
		}
	}
}

func TestARepeatedSetupChangesNothing(t *testing.T) {
	_, b := secondHost(t)
	b.mustSetUp()
	for _, drbd := range []string{fakeha.Proc(fakeha.Active), ""} {
		b.write("/proc/drbd", drbd)
		out := b.mustSetUp()
		if strings.Contains(out, "Write") || strings.Contains(out, "Create") || b.ran("z") || b.ran("drbdadm") || b.ran("systemctl stop") || b.ran("systemctl restart") {
			t.Errorf("%s\n%q", out, b.commands)
		}
	}
}

func TestAnInterruptedSetupContinues(t *testing.T) {
	for _, failing := range []string{"systemctl stop", "drbdadm create-md tank-1", "systemctl restart", "drbdadm primary", "zpool create", "zfs create", "zpool export", "cibadmin"} {
		_, b := secondHost(t)
		b.failing = failing
		if _, err := b.setUp(); err == nil {
			t.Fatalf("%s was not run", failing)
		}
		first := b.commands
		b.failing = ""
		b.mustSetUp()
		if all := strings.Join(append(first, b.commands...), "\n"); strings.Count(all, "zpool create") != 1 || strings.Count(all, "create-md") != 2 ||
			!strings.Contains(all, "zfs create") || !strings.Contains(all, "systemctl restart tarn") || b.cib == "" {
			t.Errorf("after a failure of %s:\n%s", failing, all)
		}
	}
}

func TestAReplacedHostCreatesNoPool(t *testing.T) {
	for name, prepare := range map[string]func(*machine){
		"Pacemaker has the pool": func(m *machine) { m.cluster = fakeha.Pacemaker{Active: "a"} },
		"the other host has data": func(m *machine) {
			m.connected = "cs:SyncTarget ro:Secondary/Secondary ds:Inconsistent/UpToDate C r-----"
		},
		"the other host has data, and DRBD has not begun to copy it": func(m *machine) {
			m.connected = "cs:Connected ro:Secondary/Secondary ds:Inconsistent/UpToDate C r-----"
		},
	} {
		_, b := secondHost(t)
		prepare(b)
		if b.mustSetUp(); b.ran("z") || b.ran("drbdadm new-current-uuid") || b.ran("drbdadm primary") || !b.ran("drbdadm create-md") {
			t.Errorf("%s: %q", name, b.commands)
		}
	}
}

func TestAnEmptyDiskNeverActivatesAStaleCopy(t *testing.T) {
	// The other host is off, or Pacemaker refuses its copy. A new host knows of no pool until it has joined.
	for _, cluster := range []fakeha.Pacemaker{{Stale: "b"}, {}, {Lost: "b", NoPool: true}} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := secondHost(t)
			for i := range 2 {
				a.must(errors.Join(os.Truncate(a.root+a.disk(i), 0), os.Truncate(a.root+a.disk(i), diskBytes)))
			}
			a.write("/proc/drbd", "")
			a.cluster = cluster
			if _, err := a.setUp(); err == nil || a.ran("drbdadm") {
				t.Errorf("%+v: got %v after %q", cluster, err, a.commands)
			}
			a.cluster = fakeha.Pacemaker{Active: "b"}
			if a.mustSetUp(); !a.ran("drbdadm create-md") || !a.ran("crm_resource --cleanup") {
				t.Errorf("with a served pool: %q", a.commands)
			}
		})
	}
}

func TestOldDataInTheMiddleOfADiskIsNoPool(t *testing.T) {
	_, b := secondHost(t)
	b.writeAt("/dev/drbd1", diskBytes-1, []byte{1})
	if b.mustSetUp(); !b.ran("zpool create") {
		t.Errorf("got %q", b.commands)
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	data := func(offset int64) func(*machine) { return func(m *machine) { m.writeAt(m.disk(1), offset, []byte{1}) } }
	file := func(name, text string) func(*machine) { return func(m *machine) { m.write(name, text) } }
	for _, c := range []struct {
		want    string
		prepare func(*machine)
	}{
		{"a1 holds data", data(510)},
		{"a1 holds data", data(edgeBytes - 1)},
		{"a1 holds data", data(diskBytes - 1)},
		{"a1 holds data", data(diskBytes - edgeBytes)},
		{"a1 holds data", func(m *machine) { m.addMetadata(1) }}, // of another cluster
		{"another name", func(m *machine) { m.must(errors.Join(os.Remove(m.root+m.disk(1)), os.Symlink("a0", m.root+m.disk(1)))) }},
		{"cannot find the disk", func(m *machine) { m.must(os.Remove(m.root + m.disk(1))) }},
		{"smaller than", file("/dev/disk/by-id/a1", "")},
		{"another DRBD resource", file("/proc/drbd", fakeha.Proc(fakeha.Active))},
		{"another DRBD resource", file("/proc/drbd", strings.NewReplacer(" 0:", "10:", " 1:", "11:").Replace(fakeha.Proc(fakeha.Active)))},
		{"drbd-dkms", file("/proc/drbd", "version: 9.2.0")},
		{"another cluster", file(corosyncFile, "  ring0_addr: 192.0.2.10\n")},
		{"another cluster", file(cibDir+"/cib.xml", `<primitive id="web"/>`)},
		{"already has a pool named tank", file("/proc/spl/kstat/zfs/tank/state", "")},
		{"nfsLocks: false", file("/etc/exports.d/zfs.exports", "/home *(rw)\n")},
		{"would not move", func(m *machine) {
			m.description += "pools: [{name: other, parent: other/csi, addresses: [192.0.2.10]}]"
		}},
		{"lacks the setting failover", func(m *machine) {
			m.description = "pools: [{name: tank, parent: tank/csi, addresses: [192.0.2.10]}]"
			m.write(ha.File, fakeha.Description)
		}},
		{"watchdog: softdog", func(m *machine) { m.must(os.Remove(m.root + "/dev/watchdog")) }},
		{"protectedCache: true", func(m *machine) { m.cacheErr = errors.New("the cache is on") }},
		{"sectors of 8192", func(m *machine) { m.sectorBytes = 8192 }},
		{`in use by "watchdog-mux"`, func(m *machine) { m.write("/proc/7/comm", "watchdog-mux\n"); m.link("/proc/7/fd/3", "/dev/watchdog0") }},
		{"apt install corosync-qdevice", func(m *machine) { m.missing = "corosync-qdevice" }},
		{"witness does not answer", func(m *machine) { m.listening = nil }},
		{"on b, run `tarn machines invite", func(m *machine) { m.listening = append(m.listening, "192.0.2.11:9806") }}, // a replaced first host
		{"on a, run `tarn machines invite", func(m *machine) { m.name = "b" }},
		{"no entry for this host", func(m *machine) { m.name = "stranger" }},
		{"declined", func(m *machine) { m.options.Confirm = func(context.Context) error { return errors.New("declined") } }},
		{"Nothing was changed", func(m *machine) { m.options.DryRun = true }},
	} {
		m := newMachine(t, "a")
		c.prepare(m)
		out, err := m.setUp()
		if !strings.Contains(fmt.Sprint(out, err), c.want) || len(m.commands) > 0 || m.read(clusterKeyFile) != "" {
			t.Errorf("want %q, got %v after %q", c.want, err, m.commands)
		}
	}
}

func TestADiskThatGetsDataDuringTheQuestionIsKept(t *testing.T) {
	m := newMachine(t, "a")
	m.options.Confirm = func(context.Context) error {
		m.writeAt(m.disk(0), 0, []byte{1})
		return nil
	}
	if _, err := m.setUp(); err == nil || m.ran("drbdadm") {
		t.Errorf("got %v after %q", err, m.commands)
	}
}

func TestSettingsChangeOnlyWhileTheClusterIsStopped(t *testing.T) {
	m := newMachine(t, "a")
	m.mustSetUp()
	m.set("watchdog: none, nfsLocks: false")
	for _, timeout := range []string{"0", "30"} {
		m.isRunning = timeout == "0"
		m.write(cibDir+"/cib.xml", `<nvpair name="stonith-watchdog-timeout" value="`+timeout+`"/>`)
		if _, err := m.setUp(); err == nil || !strings.Contains(err.Error(), "Change a setting") {
			t.Errorf("with the timeout %s: %v", timeout, err)
		}
	}
	m.write(cibDir+"/cib.xml", `<nvpair name="stonith-watchdog-timeout" value="0"/>`)
	m.isRunning, m.cluster.NoPool = false, false
	if m.mustSetUp(); m.read(dropIn("nfs-server.service", false).path) != "" || !m.ran("systemctl disable --no-reload sbd") || !strings.Contains(m.cib, `watchdog-timeout" value="0"`) {
		t.Errorf("%q\n%s", m.commands, m.cib)
	}
	m.description = strings.NewReplacer(", /dev/disk/by-id/a1", "", ", /dev/disk/by-id/b1", "").Replace(m.description)
	if _, err := m.setUp(); err == nil || !strings.Contains(err.Error(), "number cannot change") {
		t.Errorf("with fewer disks: %v", err)
	}
}

func TestSharedDisksAreNeverTouched(t *testing.T) {
	_, b := secondHost(t)
	b.description = regexp.MustCompile(`disks: \[.*?\]`).ReplaceAllString(b.description, "sharedDisks: true")
	b.missing = "drbdadm"
	if b.mustSetUp(); b.ran("z") || b.ran("drbdadm") || strings.Contains(b.cib, "drbd") || !strings.Contains(b.cib, `provider="tarn"`) {
		t.Errorf("%q\n%s", b.commands, b.cib)
	}
}

func TestTheSecondHostGivesUpOnAMissingFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, b := secondHost(t)
		b.cluster.Lost = "a"
		if _, err := b.setUp(); err == nil || !strings.Contains(err.Error(), "a has not joined") || b.ran("z") {
			t.Errorf("got %v after %q", err, b.commands)
		}
	})
}
