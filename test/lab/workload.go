//go:build vm

package lab

import (
	"fmt"
	"strconv"
	"strings"
)

// LockFile is locked during each measured move.
const LockFile = "/mnt/nfs/target/lock"

// Workload is a trio whose node writes records to some volumes. Its methods check that no event has harmed them.
type Workload struct {
	*Trio
	// Volumes are in the pool tank. Their writers run through all scenarios.
	Volumes []UsedVolume
	// Identity is the result of MountsAndDisks before the first move.
	Identity string
	// Records counts the verified records.
	Records int
	// LosesPaths permits errors of single paths, below the volumes' device-mapper devices.
	LosesPaths bool
}

// CreateVolumes starts a writer on XFS, ext4, raw block and NFS.
func (m *Workload) CreateVolumes() {
	for _, kind := range []string{"xfs", "ext4", "block", "nfs"} {
		m.Volumes = append(m.Volumes, m.Use(m.Storage, "tank", kind, kind))
	}
	m.Identity = m.MountsAndDisks()
}

// UseVolumes starts five writers.
func (m *Workload) UseVolumes() {
	m.CreateVolumes()
	m.Volumes = append(m.Volumes, m.Use(m.Storage, "tank", "encrypted", "encrypted"))
	m.Identity = m.MountsAndDisks()
}

// MountsAndDisks returns the mount IDs, devices and options of the volumes, and their sessions.
func (m *Workload) MountsAndDisks() string {
	return m.Node.Sh("grep -E ' /mnt/(nfs|ext4|xfs|block|encrypted|direct)[-/]' /proc/self/mountinfo; echo /sys/class/iscsi_session/*/device/target*/*/block/* /sys/class/nvme-subsystem/*/nvme*n*")
}

// Undisturbed expects that all writers continue on the same mounts and disks.
func (m *Workload) Undisturbed() {
	m.T.Helper()
	m.Continues(m.Volumes...)
	if now := m.MountsAndDisks(); now != m.Identity {
		m.T.Fatalf("the mounts or disks have changed\nbefore:\n%s\nafter:\n%s", m.Identity, now)
	}
	pattern := "I/O error|offline device"
	if m.LosesPaths || DiskProtocol == "nvme" {
		pattern = "I/O error.*dm-|dm-.*I/O error"
	}
	if lines := m.Node.Sh("dmesg | grep -E 'EXT4-fs error|" + pattern + "' || true"); lines != "" {
		m.T.Fatalf("the node's kernel logged:\n%s", lines)
	}
}

// LockSurvived reports whether the new host has the lock, and releases the lock. The owner of a
// lost lock must get an error, because another client could hold the lock by now.
func (m *Workload) LockSurvived() bool {
	m.T.Helper()
	// Since Linux 6.6, the server can delegate a file to its only writer, which then handles its locks locally.
	// Opening the file recalls that delegation (RFC 8881, section 10.4.4).
	held := strings.Contains(m.Storage.Sh(": <$(zfs get -H -o value mountpoint tank/csi/nfs)/lock; cat /proc/locks"), " 0 4095")
	if result := m.Ask("unlock", LockFile); held && result != "ok" || !held && !strings.Contains(result, "input/output error") {
		m.T.Fatalf("the server has the lock: %v; the write under the lock gives: %s", held, result)
	}
	return held
}

// HoldingLock runs an event while the node holds an NFS lock, which must survive.
func (m *Workload) HoldingLock(event func()) {
	m.T.Helper()
	m.Ask("lock", LockFile)
	m.Continues(m.Volumes...)
	event()
	m.Undisturbed()
	if !m.LockSurvived() {
		m.T.Fatal("the NFS lock is lost")
	}
}

// CallsWork creates, attaches, expands, snapshots and deletes a volume of each protocol.
func (m *Workload) CallsWork() {
	m.T.Helper()
	for _, protocol := range []string{"nfs", DiskProtocol} {
		v := m.Create("new-"+protocol, protocol)
		m.Up(v)
		m.Storage.Call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,"capacity_range":{"required_bytes":%d}}`, v.ID, 96<<20))
		m.Storage.Call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":"s"}`, v.ID))
		m.Storage.Call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@s"}`, v.ID))
		m.Down(v)
		m.Remove(v)
	}
}

// Verify stops a writer and reads its records.
func (m *Workload) Verify(v UsedVolume) int {
	m.T.Helper()
	n, err := strconv.Atoi(m.Ask("stop", v.Path))
	if err != nil {
		m.T.Fatal(err)
	}
	m.Records += n
	return n
}

// Finish verifies a volume's records, and deletes the volume.
func (m *Workload) Finish(v UsedVolume) {
	m.T.Helper()
	m.Verify(v)
	m.Down(v.Volume)
	m.Remove(v.Volume)
}

// VerifyAndRemove also stages each volume again, with a publish context that names the other
// host. A new mount shows whether the filesystem's metadata reached the pool.
func (m *Workload) VerifyAndRemove() {
	for _, v := range m.Volumes {
		checksum := fmt.Sprintf("head -c %dK %s | cksum", 4*m.Verify(v), v.Path)
		before := m.Node.Sh(checksum)
		m.Down(v.Volume)
		m.Mount(v)
		if after := m.Node.Sh(checksum); after != before {
			m.T.Errorf("%s has the checksum %s after a new stage, want %s", v.Name, after, before)
		}
		m.Down(v.Volume)
		v.On = m.Storage
		m.Remove(v.Volume)
	}
	m.Node.Sh("umount -l /mnt/setup")
	m.LeftNothing()
}
