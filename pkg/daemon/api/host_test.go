package api

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// hostWithAllCalls has each optional part.
func hostWithAllCalls(t *testing.T) Host {
	return Host{
		Volumes: rig.New(t).Service, Backups: backup.New(backup.Config{}), Files: &Files{}, Replicas: &replica.Service{},
		TakeOver: func(context.Context, importing.Request) (importing.Answer, error) { return importing.Answer{}, nil },
	}
}

// Before you add a call, check that docs/security.md lets a router make it.
const namesForRouters = `ApplyRollback CancelReplacement CancelRestore ChooseBackups ChooseSalvage Clone DiscardCopy DiscardTrashed
	ExchangeReplacement FollowRestore ForgetBackups GetInfo GetReport GetSummary GrowRestored InitBackups ListBackups ListNames
	ListRecoverable ListReplicas ListSnapshots ListTrash ListVolumes PlanDiscard PlanReplacement PlanRollback Protect
	ReadBackupFiles ReadSnapshotFiles ReleaseRestore RestoreBackups RestoreReplacement RestoreTrashed RunBackups SalvageBackups
	TakeOver TakeSnapshots VerifyBackups`

func TestARouterGetsOnlyItsCalls(t *testing.T) {
	got := slices.Sorted(maps.Keys(hostWithAllCalls(t).ForRouters().Handlers()))
	if want := strings.Fields(namesForRouters); !slices.Equal(got, want) {
		t.Errorf("a router may call %q, want %q", got, want)
	}
}

func TestCommandsGetEachReleasedName(t *testing.T) {
	const onlyForCommands = `backup/forget backup/init backup/list backup/restore backup/review backup/run backup/verify
		keys/manage keys/move pool/service pool/status rollback/apply rollback/plan trash/discard trash/list trash/restore
		unpublish/force volumes/clone volumes/find volumes/protect`
	h := hostWithAllCalls(t)
	handlers := h.ForCommands().Handlers()
	for name := range strings.FieldsSeq(namesForRouters + " " + onlyForCommands) {
		if handlers[name] == nil {
			t.Errorf("the admin socket lacks %s", name)
		}
	}
	h.Replicas = nil
	if h.ForCommands().Handlers()["pool/status"] != nil {
		t.Error("a daemon without replication offers pool/status")
	}
}

func TestADetachedRestoreWritesNoPathOfTheHost(t *testing.T) {
	request := RestoreRequest{RestoreRequest: backup.RestoreRequest{To: t.TempDir(), Paths: []string{"file"}}, Key: "tarn backup restore"}
	_, err := RestoreBackups.Invoke(t.Context(), hostWithAllCalls(t).ForCommands(), request, nil)
	rig.WantKind(t, err, fault.Invalid, "--to names a directory")
}
