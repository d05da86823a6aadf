//go:build vm

package machines

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// lockFile is locked during each measured move.
const lockFile = "/mnt/nfs/target/lock"

// moveTest is the state of TestMove.
type moveTest struct {
	*trio
	// volumes are in the pool tank. Their writers run through all scenarios.
	volumes []usedVolume
	// identity is the result of mountsAndDisks before the first move.
	identity string
	moves    int
	records  int
	summary  []string
	// losesPaths permits errors of single paths, below the volumes' device-mapper devices.
	losesPaths bool
}

// TestMove moves a pool between two storage hosts while a node writes to it. TARN_MOVES is the
// number of planned moves, and also the number of power losses.
func TestMove(t *testing.T) {
	moves := numberFrom(t, "TARN_MOVES", "10")
	m := &moveTest{trio: newTrio(t), moves: moves}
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
		{"Records", m.verifyAndRemove},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			m.t, m.storage.t, m.standby.t, m.node.t = t, t, t, t
			t.Cleanup(func() {
				if t.Failed() {
					m.diagnose()
				}
			})
			if m.volumes == nil && part.name != "Neighbours" { // -run has skipped that scenario
				m.startNode(followingNode)
				m.createVolumes()
			}
			part.run()
		}) {
			return // later scenarios would inherit the failure
		}
	}
	fmt.Printf("move: %d records verified, none lost, no I/O error, no remount; %s\n", m.records, strings.Join(m.summary, "; "))
}

func (m *moveTest) createVolumes() {
	for _, kind := range []string{"xfs", "ext4", "block", "nfs"} {
		m.volumes = append(m.volumes, m.use(m.storage, "tank", kind, kind))
	}
	m.identity = m.mountsAndDisks()
}

func (m *moveTest) drain() { m.storage.sh("bin/tarn pool drain tank; zpool export tank") }

func (m *moveTest) takeOver(flags string) {
	m.standby.sh("zpool import " + flags + " -o cachefile=none tank")
	m.storage, m.standby = m.standby, m.storage
}

func (m *moveTest) plannedMove() {
	m.drain()
	m.takeOver("")
}

func (m *moveTest) unplannedMove() {
	m.storage.kill()
	m.takeOver("-f")
}

// bootStandby boots the host that lost power. The host still has its old export files.
func (m *moveTest) bootStandby() {
	m.standby.boot()
	prepareHost(m.standby)
	startDaemon(m.standby)
}

// mountsAndDisks returns the mount IDs, devices and options of the volumes, and their sessions.
func (m *moveTest) mountsAndDisks() string {
	return m.node.sh("grep -E ' /mnt/(nfs|ext4|xfs|block|encrypted|direct)[-/]' /proc/self/mountinfo; echo /sys/class/iscsi_session/*/device/target*/*/block/* /sys/class/nvme-subsystem/*/nvme*n*")
}

// undisturbed expects that all writers continue on the same mounts and disks.
func (m *moveTest) undisturbed() {
	m.t.Helper()
	m.continues(m.volumes...)
	if now := m.mountsAndDisks(); now != m.identity {
		m.t.Fatalf("the mounts or disks have changed\nbefore:\n%s\nafter:\n%s", m.identity, now)
	}
	pattern := "I/O error|offline device"
	if m.losesPaths || diskProtocol == "nvme" {
		pattern = "I/O error.*dm-|dm-.*I/O error"
	}
	if lines := m.node.sh("dmesg | grep -E 'EXT4-fs error|" + pattern + "' || true"); lines != "" {
		m.t.Fatalf("the node's kernel logged:\n%s", lines)
	}
}

// measure repeats a move, and reports the pauses and the fate of a lock.
func (m *moveTest) measure(what string, move, repair func()) {
	pauses, lost := map[string][]float64{}, 0
	for i := range m.moves {
		m.ask("lock", lockFile)
		m.continues(m.volumes...)
		began := time.Now()
		move()
		line := fmt.Sprintf("%d: commands %.1f s", i+1, time.Since(began).Seconds())
		for _, v := range m.volumes {
			pause := m.pause(v).Seconds()
			pauses[v.name] = append(pauses[v.name], pause)
			line += fmt.Sprintf(", %s %.1f s", v.name, pause)
		}
		if !m.lockSurvived() {
			lost++
		}
		m.t.Log(line)
		repair()
		m.undisturbed()
	}
	line := fmt.Sprintf("%d %s, median/longest pause:", m.moves, what)
	for _, v := range m.volumes {
		p := slices.Sorted(slices.Values(pauses[v.name]))
		line += fmt.Sprintf(" %s %.1f/%.1f s,", v.name, (p[(len(p)-1)/2]+p[len(p)/2])/2, p[len(p)-1])
	}
	m.summary = append(m.summary, fmt.Sprintf("%s %d NFS locks lost", line, lost))
}

// lockSurvived reports whether the new host has the lock, and releases the lock. The owner of a
// lost lock must get an error, because another client could hold the lock by now.
func (m *moveTest) lockSurvived() bool {
	m.t.Helper()
	// Since Linux 6.6, the server can delegate a file to its only writer, which then handles its locks locally.
	// Opening the file recalls that delegation (RFC 8881, section 10.4.4).
	held := strings.Contains(m.storage.sh(": <$(zfs get -H -o value mountpoint tank/csi/nfs)/lock; cat /proc/locks"), " 0 4095")
	if result := m.ask("unlock", lockFile); held && result != "ok" || !held && !strings.Contains(result, "input/output error") {
		m.t.Fatalf("the server has the lock: %v; the write under the lock gives: %s", held, result)
	}
	return held
}

func (m *moveTest) recoveredLocks() {
	const parameter = " >/sys/module/nfs/parameters/recover_lost_locks"
	m.node.sh("echo Y" + parameter)
	m.ask("lock", lockFile)
	m.plannedMove()
	m.undisturbed()
	if !m.lockSurvived() {
		m.t.Error("the lock is lost despite nfs.recover_lost_locks")
	}
	m.node.sh("echo N" + parameter)
}

// neighbours moves tank away from a host with another pool, to a host with a third pool. The
// node has a forwarded mount and an older direct mount of each of these pools. Their writers
// and locks must not notice the move.
func (m *moveTest) neighbours() {
	m.startNode(directNode)
	others := []usedVolume{m.use(m.storage, "left", "old-left", "nfs"), m.use(m.standby, "right", "old-right", "nfs")}
	stopDaemon(m.node, "TERM")
	m.startNode(followingNode)
	m.mount(others[0])
	others = append(others, m.use(m.storage, "left", "left", "nfs"), m.use(m.standby, "right", "right", "nfs"))
	m.createVolumes()
	for _, v := range others {
		m.ask("lock", v.path+".lock")
	}
	if _, err := m.storage.try("bin/tarn pool drain left --timeout 15s"); err == nil || !strings.Contains(err.Error(), "left/old-left") {
		m.t.Errorf("a drain under a direct mount gives %v, want a refusal that names the volume", err)
	}
	m.drain()
	m.continues(others...)
	m.takeOver("")
	m.undisturbed()
	m.continues(others...)
	if clients := m.node.sh("cat /proc/fs/nfsfs/servers"); strings.Count(clients, " 198.18.") != 3 || strings.Count(clients, " 192.0.2.") != 2 {
		m.t.Errorf("want one NFS client for each pool and for each direct mount:\n%s", clients)
	}
	for _, v := range others {
		if result := m.ask("unlock", v.path+".lock"); result != "ok" {
			m.t.Errorf("%s lost its lock: %s", v.name, result)
		}
		m.finish(v)
	}
}

// callsAfterAMove uses the second host's controller on old and new volumes.
func (m *moveTest) callsAfterAMove() {
	for _, v := range m.volumes {
		size := fmt.Sprintf(`"volume_id":%q,"capacity_range":{"required_bytes":%d}`, v.id, 512<<20)
		m.storage.call("csi.v1.Controller/ControllerExpandVolume", "{"+size+"}")
		m.node.call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{%s,"volume_path":"/mnt/%s/target"}`, size, v.name))
		m.storage.call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":%q}`, v.id, v.name))
		m.storage.call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@%s"}`, v.id, v.name))
		m.mount(v) // a restarted kubelet repeats its calls
	}
	for _, kind := range []string{"nfs", "ext4"} {
		v := m.use(m.storage, "tank", "new-"+kind, kind)
		m.continues(v)
		m.finish(v)
	}
	m.undisturbed()
}

// nodeRestart kills the node's daemon twice during a move. The second time, the daemon misses
// the import and a flush of its rules.
func (m *moveTest) nodeRestart() {
	m.drain()
	stopDaemon(m.node, "KILL")
	m.startNode(followingNode)
	stopDaemon(m.node, "KILL")
	m.node.sh("nft flush ruleset")
	m.takeOver("")
	m.startNode(followingNode)
	m.undisturbed()
}

// directoryDown stops Tarn on both hosts. The node must keep its volumes working, even across
// its own restart and a flush of its rules.
func (m *moveTest) directoryDown() {
	stopDaemon(m.storage, "TERM")
	m.undisturbed()
	stopDaemon(m.standby, "KILL")
	stopDaemon(m.node, "TERM")
	m.undisturbed()
	m.startNode(followingNode)
	m.node.sh("nft flush ruleset; ss --kill --tcp dport = 3260")
	m.undisturbed()
	startDaemon(m.standby)
	m.undisturbed()
	startDaemon(m.storage)
	waitReady(m.t, m.storage, "")
	m.undisturbed()
}

// calledOff returns the pool to the same host in both documented ways. It then runs the checks
// that precede the next move.
func (m *moveTest) calledOff() {
	m.storage.sh("bin/tarn pool drain tank; bin/tarn pool drain --undo tank")
	m.undisturbed()
	m.drain()
	m.storage.sh("zpool import -o cachefile=none tank")
	m.undisturbed()
	// The other pools are not imported after a power loss, so the check covers only tank.
	m.storage.sh("grep -v -e left -e right /etc/tarn/tarn.yaml >/run/tank.yaml; bin/tarn check --config /run/tank.yaml >&2")
	m.node.sh("bin/tarn check " + followingNode + " >&2")
	if out := m.standby.sh("bin/tarn directory"); !strings.Contains(out, m.storage.name) || !strings.Contains(out, "node-1") {
		m.t.Errorf("tarn directory lacks the pool's host or the node:\n%s", out)
	}
}

// verify stops a writer and reads its records.
func (m *moveTest) verify(v usedVolume) int {
	m.t.Helper()
	n, err := strconv.Atoi(m.ask("stop", v.path))
	if err != nil {
		m.t.Fatal(err)
	}
	m.records += n
	return n
}

func (m *moveTest) finish(v usedVolume) {
	m.t.Helper()
	m.verify(v)
	m.down(v.volume)
	m.remove(v.volume)
}

// verifyAndRemove also stages each volume again, with a publish context that names the other
// host. A new mount shows whether the filesystem's metadata reached the pool.
func (m *moveTest) verifyAndRemove() {
	for _, v := range m.volumes {
		checksum := fmt.Sprintf("head -c %dK %s | cksum", 4*m.verify(v), v.path)
		before := m.node.sh(checksum)
		m.down(v.volume)
		m.mount(v)
		if after := m.node.sh(checksum); after != before {
			m.t.Errorf("%s has the checksum %s after a new stage, want %s", v.name, after, before)
		}
		m.down(v.volume)
		v.on = m.storage
		m.remove(v.volume)
	}
	m.node.sh("umount -l /mnt/setup")
	m.leftNothing()
}
