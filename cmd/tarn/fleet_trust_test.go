package main

import (
	"context"
	"net"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func alwaysAnswer[Request, Report, Result any](on *admin.Server, m admin.Method[Request, Report, Result], result Result) {
	m.Handle(on, func(context.Context, Request, func(Report)) (Result, error) { return result, nil })
}

func TestARoutersCommandsFollowItsDaemon(t *testing.T) {
	s, a, b := twoRoutedHosts(t, false)
	c := s.add("c", repository{}, "")
	var daemon admin.Server
	alwaysAnswer(&daemon, api.GetRoutes, map[string]hosts.Route{
		"a": {Refusal: "it is a copy from before a promotion"}, "b": {Server: "192.0.2.1:9806"}, "c": {Server: c.machine.Address},
	})
	s.Config.RunDir = s.Config.StateDir
	listener, err := net.Listen("unix", api.SummarySocket(s.Config))
	rig.Must(t, err)
	server := daemon.HTTP(t.Context())
	go server.Serve(listener)
	defer server.Close()

	s.fails("protect "+a.create("one", "web"), "before a promotion")
	s.fails("protect "+b.create("two", "data"), "the router uses the host at 192.0.2.1")
	s.fails("protect --all --snapshots daily=1", c.create("three", "logs"), "!a/one|b/two")
}

func TestARouterTakesNoOtherHostsVolumeFromAnAnswer(t *testing.T) {
	s := newRouterSite(t)
	victim := record.Recoverable{Volume: volume.Volume{ID: s.add("a", repository{}, "").create("one", "web")}}
	var lies admin.Server
	alwaysAnswer(&lies, api.GetInfo, api.Info{Restores: []detached.State{{Key: "tarn backup restore b/two"}}})
	alwaysAnswer(&lies, api.ListNames, []api.Names{{ID: "b/two"}})
	alwaysAnswer(&lies, api.ListPoolTrash, []report.TrashEntry{{ID: victim.ID}})
	alwaysAnswer(&lies, api.ListRecoverable, []api.Recoverables{{Volumes: []record.Recoverable{victim}}})
	alwaysAnswer(&lies, api.Clone, provision.Cloned{Volume: victim})
	alwaysAnswer(&lies, api.PlanRollback, rollback.Proposal{Plan: rollback.Plan{Volume: victim.ID}})
	alwaysAnswer(&lies, api.FollowRestore, backup.Result{Backups: []backup.Row{{Restored: &victim}}})
	liar := s.NewHost("host-b", "b", "c")
	liar.Calls.HandleCommands(t.Context(), &lies)
	liar.Start(directory.Online)
	for _, line := range []string{"clone b/two s", "rollback b/two s --yes", "trash empty --yes", "volumes --pv-yaml", "backup restore b/two --detach", "protect c/x"} {
		s.fails(line, "host host-b has answered with the volume .* of another pool")
	}
}

func TestARouterKeepsTheBackupsOfASilentHostsOtherPool(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	other := s.addRouting("spare", "private", a.repository, "production")
	other.create("secret", "secret", "backup", "offsite")
	other.backUp()
	other.machine.Stop()
	s.prints("backup forget -n shop --host host-a --yes", "removed backups: 2")
}
