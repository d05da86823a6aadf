//go:build vm

// Package move tests moving a pool on a shared disk by hand, while a node writes.
package move

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

// moveTest is the state of TestMove.
type moveTest struct {
	lab.Workload
	moves   int
	summary []string
}

// TestMove moves a pool between two storage hosts while a node writes to it. TARN_MOVES is the
// number of planned moves, and also the number of power losses.
func TestMove(t *testing.T) {
	moves := lab.NumberFrom(t, "TARN_MOVES", "10")
	m := &moveTest{Workload: lab.Workload{Trio: newTrio(t)}, moves: moves}
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"Neighbours", m.neighbours}, // the first: it creates the volumes
		{"CallsAfterAMove", m.callsAfterAMove},
		{"NodeRestart", m.nodeRestart},
		{"DirectoryDown", m.directoryDown},
		{"RecoveredLocks", m.recoveredLocks},
		{"Planned", func() { m.measure("planned moves", m.plannedMove, func() {}) }},
		{"PowerLoss", func() { m.measure("power losses", m.unplannedMove, m.bootStandby) }},
		{"CalledOff", m.calledOff},
		{"Records", m.VerifyAndRemove},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			m.T, m.Storage.T, m.Standby.T, m.Node.T = t, t, t, t
			t.Cleanup(func() {
				if t.Failed() {
					m.diagnose()
				}
			})
			if m.Volumes == nil && part.name != "Neighbours" { // -run has skipped that scenario
				m.StartNode(lab.FollowingNode)
				m.CreateVolumes()
			}
			part.run()
		}) {
			return // later scenarios would inherit the failure
		}
	}
	fmt.Printf("move: %d records verified, none lost, no I/O error, no remount; %s\n", m.Records, strings.Join(m.summary, "; "))
}

func (m *moveTest) plannedMove() {
	m.Drain()
	m.TakeOver("")
}

func (m *moveTest) unplannedMove() {
	m.Storage.Kill()
	m.TakeOver("-f")
}

// bootStandby boots the host that lost power. The host still has its old export files.
func (m *moveTest) bootStandby() {
	m.Standby.Boot()
	lab.PrepareHost(m.Standby)
	lab.StartDaemon(m.Standby)
}

// measure repeats a move, and reports the pauses and the fate of a lock.
func (m *moveTest) measure(what string, move, repair func()) {
	pauses, lost := map[string][]float64{}, 0
	for i := range m.moves {
		m.Ask("lock", lab.LockFile)
		m.Continues(m.Volumes...)
		began := time.Now()
		move()
		line := fmt.Sprintf("%d: commands %.1f s", i+1, time.Since(began).Seconds())
		for _, v := range m.Volumes {
			pause := m.Pause(v).Seconds()
			pauses[v.Name] = append(pauses[v.Name], pause)
			line += fmt.Sprintf(", %s %.1f s", v.Name, pause)
		}
		if !m.LockSurvived() {
			lost++
		}
		m.T.Log(line)
		repair()
		m.Undisturbed()
	}
	line := fmt.Sprintf("%d %s, median/longest pause:", m.moves, what)
	for _, v := range m.Volumes {
		p := slices.Sorted(slices.Values(pauses[v.Name]))
		line += fmt.Sprintf(" %s %.1f/%.1f s,", v.Name, (p[(len(p)-1)/2]+p[len(p)/2])/2, p[len(p)-1])
	}
	m.summary = append(m.summary, fmt.Sprintf("%s %d NFS locks lost", line, lost))
}

func (m *moveTest) recoveredLocks() {
	const parameter = " >/sys/module/nfs/parameters/recover_lost_locks"
	m.Node.Sh("echo Y" + parameter)
	m.Ask("lock", lab.LockFile)
	m.plannedMove()
	m.Undisturbed()
	if !m.LockSurvived() {
		m.T.Error("the lock is lost despite nfs.recover_lost_locks")
	}
	m.Node.Sh("echo N" + parameter)
}

// neighbours moves tank away from a host with another pool, to a host with a third pool. The
// node has a forwarded mount and an older direct mount of each of these pools. Their writers
// and locks must not notice the move.
func (m *moveTest) neighbours() {
	m.StartNode(lab.DirectNode)
	others := []lab.UsedVolume{m.Use(m.Storage, "left", "old-left", "nfs"), m.Use(m.Standby, "right", "old-right", "nfs")}
	lab.StopDaemon(m.Node, "TERM")
	m.StartNode(lab.FollowingNode)
	m.Mount(others[0])
	others = append(others, m.Use(m.Storage, "left", "left", "nfs"), m.Use(m.Standby, "right", "right", "nfs"))
	m.CreateVolumes()
	for _, v := range others {
		m.Ask("lock", v.Path+".lock")
	}
	if _, err := m.Storage.Try("bin/tarn pool drain left --timeout 15s"); err == nil || !strings.Contains(err.Error(), "left/old-left") {
		m.T.Errorf("a drain under a direct mount gives %v, want a refusal that names the volume", err)
	}
	m.Drain()
	m.Continues(others...)
	m.TakeOver("")
	m.Undisturbed()
	m.Continues(others...)
	if clients := m.Node.Sh("cat /proc/fs/nfsfs/servers"); strings.Count(clients, " 198.18.") != 3 || strings.Count(clients, " 192.0.2.") != 2 {
		m.T.Errorf("want one NFS client for each pool and for each direct mount:\n%s", clients)
	}
	for _, v := range others {
		if result := m.Ask("unlock", v.Path+".lock"); result != "ok" {
			m.T.Errorf("%s lost its lock: %s", v.Name, result)
		}
		m.Finish(v)
	}
}

// callsAfterAMove uses the second host's controller on old and new volumes.
func (m *moveTest) callsAfterAMove() {
	for _, v := range m.Volumes {
		size := fmt.Sprintf(`"volume_id":%q,"capacity_range":{"required_bytes":%d}`, v.ID, 512<<20)
		m.Storage.Call("csi.v1.Controller/ControllerExpandVolume", "{"+size+"}")
		m.Node.Call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{%s,"volume_path":"/mnt/%s/target"}`, size, v.Name))
		m.Storage.Call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":%q}`, v.ID, v.Name))
		m.Storage.Call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@%s"}`, v.ID, v.Name))
		m.Mount(v) // a restarted kubelet repeats its calls
	}
	for _, kind := range []string{"nfs", "ext4"} {
		v := m.Use(m.Storage, "tank", "new-"+kind, kind)
		m.Continues(v)
		m.Finish(v)
	}
	m.Undisturbed()
}

// nodeRestart kills the node's daemon twice during a move. The second time, the daemon misses
// the import and a flush of its rules.
func (m *moveTest) nodeRestart() {
	m.Drain()
	lab.StopDaemon(m.Node, "KILL")
	m.StartNode(lab.FollowingNode)
	lab.StopDaemon(m.Node, "KILL")
	m.Node.Sh("nft flush ruleset")
	m.TakeOver("")
	m.StartNode(lab.FollowingNode)
	m.Undisturbed()
}

// directoryDown stops Tarn on both hosts. The node must keep its volumes working, even across
// its own restart and a flush of its rules.
func (m *moveTest) directoryDown() {
	lab.StopDaemon(m.Storage, "TERM")
	m.Undisturbed()
	lab.StopDaemon(m.Standby, "KILL")
	lab.StopDaemon(m.Node, "TERM")
	m.Undisturbed()
	m.StartNode(lab.FollowingNode)
	m.Node.Sh("nft flush ruleset; ss --kill --tcp dport = 3260")
	m.Undisturbed()
	lab.StartDaemon(m.Standby)
	m.Undisturbed()
	lab.StartDaemon(m.Storage)
	lab.WaitReady(m.T, m.Storage, "")
	m.Undisturbed()
}

// calledOff returns the pool to the same host in both documented ways. It then runs the checks
// that precede the next move.
func (m *moveTest) calledOff() {
	m.Storage.Sh("bin/tarn pool drain tank; bin/tarn pool drain --undo tank")
	m.Undisturbed()
	m.Drain()
	m.Storage.Sh("zpool import -o cachefile=none tank")
	m.Undisturbed()
	// The other pools are not imported after a power loss, so the check covers only tank.
	m.Storage.Sh("grep -v -e left -e right /etc/tarn/tarn.yaml >/run/tank.yaml; bin/tarn check --config /run/tank.yaml >&2")
	m.Node.Sh("bin/tarn check " + lab.FollowingNode + " >&2")
	if out := m.Standby.Sh("bin/tarn directory"); !strings.Contains(out, m.Storage.Name) || !strings.Contains(out, "node-1") {
		m.T.Errorf("tarn directory lacks the pool's host or the node:\n%s", out)
	}
}

func newTrio(t *testing.T) *lab.Trio {
	t.Helper()
	m := lab.NewTrio(t)
	m.BootAll(m.Guests()...)
	m.PrepareFirstHost()
	lab.PrepareHost(m.Standby)
	m.Standby.Sh("blockdev --rereadpt /dev/vda; zpool create right vdc; zfs create right/csi")
	m.Enlist("bin/tarn", m.Node)
	lab.StartDaemon(m.Storage)
	lab.StartDaemon(m.Standby)
	m.PrepareNode()
	lab.WaitReady(t, m.Storage, "")
	lab.WaitReady(t, m.Standby, "")
	return m
}

// diagnose logs the state of all machines after a failure.
func (m *moveTest) diagnose() {
	for _, g := range m.Guests() {
		out, err := g.Try("set +e; dmesg | tail -n 40; nft list ruleset; ss -tn; cat /proc/fs/nfsfs/servers /proc/fs/nfsd/clients/*/{info,states} /var/lib/nfs/etab; true")
		m.T.Logf("--- %s: %v\n%s", g.Name, err, out)
	}
}
