package client

import (
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
)

// withoutDaemon lists the calls with which a command's own process takes the place of the daemon, and what it opens
// for them. The later steps of a rollback and of the trash are omitted, so that they fail if the daemon that has
// answered the first step has stopped.
var withoutDaemon = map[string]func(*Hosts) error{
	string(api.PlanRollback):   (*Hosts).openPools,
	string(api.ListTrash):      (*Hosts).openPools,
	string(api.ManageKeys):     (*Hosts).openPools,
	string(api.MoveKeys):       (*Hosts).openPools,
	string(api.InitBackups):    (*Hosts).openTargets,
	string(api.RunBackups):     (*Hosts).openTargets,
	string(api.ListBackups):    (*Hosts).openTargets,
	string(api.VerifyBackups):  (*Hosts).openTargets,
	string(api.ForgetBackups):  (*Hosts).openTargets,
	string(api.RestoreBackups): (*Hosts).openTargets,
	string(api.SalvageBackups): (*Hosts).openTargets,
}

func (h *Hosts) openPools() error {
	passive, err := OpenPassive(h.Config, quiet.Logger())
	if err != nil {
		return err
	}
	h.usePools(passive.Service)
	return nil
}

func (h *Hosts) usePools(volumes *controller.Service) {
	h.volumes, h.own = volumes, api.Host{Volumes: volumes, Reverter: lockingReverter{volumes}}.ForCommands()
}

// openTargets needs no pools, so it works on any machine that has the secrets of the backup targets.
func (h *Hosts) openTargets() error {
	targets, runner := assemble.OpenBackupTargets(h.Config), run.New(quiet.Logger())
	if err := hostroot.Enter(h.Config.HostRoot); err != nil {
		return err
	}
	backups, err := assemble.Backups(h.Config, targets(runner), nil, runner, quiet.Logger())
	if err != nil {
		return err
	}
	h.own = api.Host{Backups: backups}.ForCommands()
	return nil
}
