//go:build guest

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestStatusReportsRisks(t *testing.T) {
	const parent, reason, secondDirectory = "risky/csi", "DataAtRisk", realdaemon.SecondDirectory
	dir := t.TempDir()
	pool, repository := realhost.NewBreakablePool(t, "risky", "-m", dir+"/pool"), dir+"/pool/backups"
	realhost.Sh(t, "zfs", "create", parent)
	realhost.Sh(t, "zfs", "create", "risky/backups")
	settings := fmt.Sprintf("backup: {targets: [{name: near, repository: %s, secrets: %s/secrets}]}\n", repository, dir)
	if err := errors.Join(os.WriteFile(dir+"/tarn.yaml", []byte(settings), 0o600), os.WriteFile(dir+"/secrets", []byte("RESTIC_PASSWORD=of a test\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	startWatchful(t, parent, realdaemon.TwoHosts, "--config", dir+"/tarn.yaml")
	share := create(t, kinds[0], "share").temporary()
	create(t, kinds[0], "unused").temporary()
	share.publish()
	awaitProblem(t, reason, secondDirectory+" has not answered with version 0.7.0")
	t.Run("the second host answers once", func(t *testing.T) {
		startSecondHost(t, secondDirectory, false)
		awaitProblem(t, reason)
	})
	realhost.Sh(t, "zfs", "set", "sync=disabled", pool.Name)
	if got := awaitProblem(t, reason, "sync=disabled", "of volume p/share:"); strings.Contains(got, "multihost") {
		t.Errorf("got %q", got)
	}
	realhost.Sh(t, "zfs", "set", "sync=standard", parent)
	awaitProblem(t, reason)

	if err := os.WriteFile(repository+"/config", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tarn(t, "protect", share.id, "--backup", "near")
	awaitProblem(t, reason, "the repository of near is in the ZFS pool risky", "of volume p/share:")
	realhost.Sh(t, "zfs", "destroy", "risky/backups")
	awaitProblem(t, reason)

	const hostID = "/sys/module/spl/parameters/spl_hostid"
	old, err := os.ReadFile(hostID)
	if err := errors.Join(err, os.WriteFile(hostID, []byte("77"), 0)); err != nil {
		t.Fatal(err)
	}
	defer os.WriteFile(hostID, old, 0)
	realhost.Sh(t, "udevadm", "trigger", "--settle", pool.Device())
	startSecondHost(t, secondDirectory, true)
	awaitProblem(t, reason, "multihost is off", "of volumes p/share, p/unused:")
	realhost.Sh(t, "zpool", "set", "multihost=on", pool.Name)
	awaitProblem(t, reason)
	realhost.Sh(t, "zpool", "set", "multihost=off", pool.Name)
	awaitProblem(t, reason, "multihost is off")
	if _, err := host.Daemon.Command(deadline(t), "pool", "drain", "p"); err == nil || !strings.Contains(err.Error(), "zpool set multihost=on") {
		t.Errorf("a drain without multihost gives %v, want a refusal", err)
	}
	if strings.Contains(host.Daemon.Log(), "value multihost") {
		t.Error("the daemon has started a process to read multihost")
	}
}

// startSecondHost serves the directory of a host that has not imported the pool.
func startSecondHost(t *testing.T, address string, seesTheDisks bool) {
	t.Helper()
	own := &certs.Source{}
	must[*member.Identity](t, "read the certificate")(member.Open(config.Config{StateDir: host.Daemon.Dir + "/state"}, own))
	answers := subscriber.Query(deadline(t), subscriber.Options{Servers: []string{realdaemon.Address + ":9806"}, TLS: own.Client})
	second := server.New(quiet.Logger())
	if seesTheDisks {
		second.VisibleZpools = func() []string { return answers[0].VisibleZpools }
	}
	if err := errors.Join(answers[0].Err, second.Publish([]directory.Report{{Key: directory.Key{Pool: "p", Protocol: "nfs"}, State: directory.Exported, Host: "second"}})); err != nil {
		t.Fatal(err)
	}
	listener, ended := must[net.Listener](t, "listen")(net.Listen("tcp", address)), make(chan error, 1)
	go func() { ended <- second.Serve(t.Context(), listener, own.Server()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
