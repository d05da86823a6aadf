//go:build guest && long

package backup

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// During an upgrade, a command is newer or older than the daemon.
func TestCommandsOfOtherVersions(t *testing.T) {
	for _, c := range []struct {
		name, command, daemon string
		isInRouter            bool
	}{
		{"command 0.6.0", released, "", false},
		{"daemon 0.6.0", "", released, false},
		{"router 0.6.0", released, "", true},
		{"routed daemon 0.6.0", "", released, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, newStore(t))
			h.daemon.CommandBinary, h.daemon.Binary = c.command, c.daemon
			h.acceptOtherMachines()
			if c.isInRouter {
				h.runCommandsInARouter()
			}
			data := h.create("data", "nfs", 2*mib, withoutBackups("keepDeleted=1d")...)
			h.wantText(h.tarn("pool status"), "active")
			data.useSnapshots()
			data.useBackups()
			if !c.isInRouter {
				data.restoreFile()
			}
			data.useFleet()
			data.useTrash()
			if c.isInRouter {
				h.refuses("backup forget --yes "+data.id, "only a router that holds the CA")
			} else {
				h.wantText(h.tarn("backup forget --yes "+data.id), "removed backups: ")
			}
		})
	}
}

func TestCommandsWithoutADaemon(t *testing.T) {
	h := newHost(t, newStore(t))
	data, deleted := h.create("data", "nfs", 2*mib), h.create("deleted", "nfs", 2*mib, withoutBackups("keepDeleted=1d")...)
	want := data.change()
	h.backup("run shop/data", 1)
	h.ok(h.controller().CreateSnapshot(h.deadline(), &csi.CreateSnapshotRequest{Name: "good", SourceVolumeId: data.id}))
	data.change()
	deleted.change()
	deleted.remove()
	h.daemon.Kill()

	h.tarn("rollback --yes --destroy-newer shop/data good")
	h.wantContent(data.path(), want)
	h.wantText(h.tarn("snapshots shop/data"), "good")
	h.backup("verify shop/data", 1)
	data.restoreFile()
	h.wantText(h.tarn("trash restore shop/deleted"), "volumeHandle: "+deleted.id)
	h.refuses("protect shop/data --snapshots yearly=5", "the daemon is not running")
	h.refuses("backup restore shop/data --detach", "the daemon is not running")
}

// acceptOtherMachines restarts the daemon with a port for routers, and with replication, but without a standby.
func (h *host) acceptOtherMachines() {
	check(h, h.daemon.Configure(realdaemon.TwoHosts))
	h.restart()
}

// runCommandsInARouter starts no daemon, because a router's commands call the hosts themselves.
func (h *host) runCommandsInARouter() {
	h.router = &realdaemon.Daemon{Dir: filepath.Join(h.pool.Dir, "router"), CommandBinary: h.daemon.CommandBinary}
	check(h, h.daemon.Admit(h.Context(), h.router, certs.Router, "router"))
}

func (c *claim) useSnapshots() {
	want := c.change()
	c.wantText(c.tarn("protect shop/data --snapshots yearly=5"), "yearly=5")
	c.awaitScheduled(1)
	_, snapshot, _ := strings.Cut(c.scheduled()[0], "@")
	c.wantText(c.tarn("snapshots shop/data"), "scheduled")
	c.change()
	c.tarn("rollback --yes shop/data " + snapshot)
	c.wantContent(c.path(), want)
	c.wantVolume(c.tarn("clone shop/data "+snapshot+" --as cloned"), want)
}

func (c *claim) useBackups() {
	c.wantText(c.tarn("backup init"), "ready")
	c.tarn("protect shop/data --backup offsite --backups last=100,yearly=1")
	c.tarn("backup run shop/data")
	c.wantText(c.tarn("backup list"), "shop/data", "complete")
	c.wantText(c.tarn("backup verify shop/data"), "complete")
	c.wantVolume(c.tarn("backup restore shop/data --as restored"), c.content(c.path()))
}

func (c *claim) restoreFile() {
	dir := filepath.Join(c.TempDir(), "files")
	c.tarn("backup restore shop/data --path file --to " + dir)
	c.wantContent(dir+"/file", c.content(c.file()))
}

// useFleet runs the commands that make the calls of a router.
func (c *claim) useFleet() {
	// Without its daemon, a router prints the state of the hosts, and then fails.
	text, err := c.try("status --json")
	var status overview.Overview
	if c.router == nil {
		check(c, err)
	}
	check(c, json.Unmarshal([]byte(text), &status))
	if len(status.Hosts) != 1 || status.Claims.WithBackup == 0 {
		c.Fatalf("the status lacks the host or its backup: %v\n%s", err, text)
	}
	c.wantText(c.tarn("describe shop/data"), c.id, "in target offsite")
	c.wantText(c.tarn("backup list --host "+status.Hosts[0].Name), "shop/data")
	c.wantVolume(c.tarn("backup restore shop/data --as detached --detach"), c.content(c.path()))
	c.refuses("backup restore shop/data --as detached --cancel", "no such restore")
	c.refuses("backup restore shop/data --detach --path file --to "+c.TempDir(), "only a plain restore")
}

func (c *claim) useTrash() {
	c.remove()
	c.wantText(c.tarn("trash list"), "shop/data")
	c.wantText(c.tarn("trash restore shop/data"), "volumeHandle: "+c.id)
	c.remove()
	c.wantText(c.tarn("trash empty --yes shop/data"), c.id)
	c.refuses("trash restore shop/data", "trash")
}

// wantVolume compares the files of the volume in a command's manifests.
func (c claim) wantVolume(manifests, want string) {
	c.Helper()
	match := regexp.MustCompile(`volumeHandle: (\S+)`).FindStringSubmatch(manifests)
	if match == nil {
		c.Fatalf("there is no volume in:\n%s", manifests)
	}
	c.id = match[1]
	c.wantContent(c.path(), want)
}
