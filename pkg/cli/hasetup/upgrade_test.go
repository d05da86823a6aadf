package hasetup

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

// olderHost returns an active host that version 0.3.0 has set up.
func olderHost(t *testing.T) *machine {
	_, m := secondHost(t)
	m.mustSetUp()
	m.must(os.Remove(m.root + drbdFile))
	m.write(joinedFile, header+"resource tank {"+strings.Repeat("meta-disk internal;", 4)+"}")
	m.write(dropIn("pacemaker.service", true).path, header)
	m.must(os.Remove(m.root + unitDir + cacheUnit))
	m.write("/proc/drbd", fakeha.Proc(fakeha.Active))
	m.write("/proc/spl/kstat/zfs/tank/state", "")
	m.cluster = fakeha.Pacemaker{Active: "b", JoinedDisks: true}
	return m
}

func (m *machine) wantJoined(want bool) {
	m.t.Helper()
	text := m.read(drbdFile) + m.read(joinedFile)
	if strings.Contains(text, "volume 1 {") != want || !strings.Contains(text, "verify-alg") || strings.Contains(m.cib, "linbit") != want {
		m.t.Errorf("want joined to be %t:\n%s\n%s", want, text, m.cib)
	}
}

func TestAnUpgradeKeepsTheLayoutAndOnlyWarnsOfACache(t *testing.T) {
	m := olderHost(t)
	m.cacheErr = errors.New("the cache is on")
	if out := m.mustSetUp(); !strings.Contains(out, "Warning: a power loss") || m.ran("systemctl stop") {
		t.Errorf("%s\n%q", out, m.commands)
	}
	for _, command := range []string{"systemctl restart " + cacheUnit, "drbdadm adjust tank", "zfs set org.debian:periodic-trim=enable tank"} {
		if !m.ran(command) {
			t.Errorf("%s was not run", command)
		}
	}
	m.wantJoined(true)
	m.adjustment = "drbdsetup-84 detach 1\n"
	if m.mustSetUp(); m.ran("drbdadm adjust") {
		t.Error("a running disk was detached")
	}
}

func TestDisksAreSplitOnlyWhileTheyAreStopped(t *testing.T) {
	m := olderHost(t)
	m.options.SplitDisks = true
	for _, c := range []struct {
		drbd, off string
		stopAll   bool
	}{{fakeha.Proc(fakeha.Active), "", true}, {"", "", false}, {"", "a", true}} {
		m.write("/proc/drbd", c.drbd)
		m.cluster.Off, m.cluster.StopAll = c.off, c.stopAll
		if _, err := m.setUp(); err == nil || len(m.commands) > 0 {
			t.Errorf("%+v: got %v after %q", c, err, m.commands)
		}
	}
	m.cluster.Off = ""
	if m.mustSetUp(); m.ran("drbdadm") {
		t.Errorf("the metadata must stay: %q", m.commands)
	}
	m.wantJoined(false)
}

func TestAHostDoesNotUndoTheSplitOfTheOther(t *testing.T) {
	m := olderHost(t)
	m.cluster.JoinedDisks = false
	if _, err := m.setUp(); err == nil || m.ran("cibadmin") {
		t.Errorf("got %v after %q", err, m.commands)
	}
}

func TestAReplacedHostTakesTheOlderLayout(t *testing.T) {
	_, m := secondHost(t)
	m.cluster = fakeha.Pacemaker{Active: "a", JoinedDisks: true}
	m.options.SplitDisks = true // a running cluster is never split
	if m.mustSetUp(); !m.ran("drbdadm create-md tank/1") {
		t.Errorf("got %q", m.commands)
	}
	m.wantJoined(true)
}

func TestAProtectedCacheIsLeftOn(t *testing.T) {
	m := newMachine(t, "a")
	m.set("protectedCache: true")
	m.cacheErr = errors.New("the cache is on")
	if out := m.mustSetUp(); strings.Contains(out, "cache") {
		t.Error(out)
	}
}

func TestAHostIsCompleteAfterABoot(t *testing.T) {
	m := newMachine(t, "a")
	m.link("/sys/class/watchdog/watchdog0/device/driver/module", "../module/iTCO_wdt")
	all := m.mustSetUp() + m.read(unitDir+"sbd.service.d/tarn-driver.conf") + m.read(unitDir+cacheUnit) + m.read(dropIn("pacemaker.service", true).path)
	for _, want := range []string{"modprobe iTCO_wdt", "disable-caches /dev/disk/by-id/a0,/dev/disk/by-id/a1", "Upholds=corosync-qdevice", "invite b | ssh"} {
		if !strings.Contains(all, want) {
			t.Errorf("%q is missing in:\n%s", want, all)
		}
	}
}
