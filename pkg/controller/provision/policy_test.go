package provision_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func withTargets(c *controller.Config) { c.BackupTargets = []string{"offsite", "cellar"} }

func wantPolicy(t *testing.T, e *rig.Env, name, want string) *record.Volume {
	t.Helper()
	_, r, err := e.Pools().Load(t.Context(), volume.ID{Pool: "tank", Component: name}, pool.OnlyUsable)
	rig.Must(t, err)
	if got := fmt.Sprintf("%s|%s|%s", r.Policy.Snapshots, r.Policy.Backup, r.Policy.Backups); got != want || r.BackupSince.IsZero() != (r.Policy.Backup == "") {
		t.Errorf("%s has the policy %s since %v, want %s", name, got, r.BackupSince, want)
	}
	return r
}

func TestPolicyChangesAndRetriesStillMatch(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.With(rig.With(rig.Request("v", protocol), "Snapshots", "Daily: 7"), "backup", "cellar")
		r.Mutable = map[string]string{"Backup": "Offsite"}
		v := e.MustCreate(r)
		if stored := wantPolicy(t, e, "v", "daily=7|offsite|").Request.Parameters; len(class.PolicyChangeOf(stored)) > 0 {
			t.Errorf("older versions cannot read the request %v", stored)
		}
		e.MustCreate(rig.From(rig.Request("clone", protocol), rig.OfVolume(v.ID)))
		wantPolicy(t, e, "clone", "||")
		e.MustCreate(rig.FullCopy(rig.With(rig.Request("copy", protocol), "snapshots", "weekly=1"), rig.OfVolume(v.ID)))
		wantPolicy(t, e, "copy", "weekly=1||")
		for _, step := range [][3]string{
			{"backups", "monthly=6", "daily=7|offsite|monthly=6"}, {"zfs.sync", "always", "daily=7|offsite|monthly=6"},
			{"snapshots", "off", "|offsite|monthly=6"}, {"backup", "None", "||monthly=6"}, {"backups", "false", "||"},
		} {
			rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{step[0]: step[1]}))
			e.MustCreate(rig.With(rig.Request("v", protocol), "backup", "removed"))
			wantPolicy(t, e, "v", step[2])
		}
		rig.Must(t, e.Reconcile(t.Context()))
		if list := e.Pools().Find("tank").Protected(); len(list) != 1 || list[0].ID.Component != "copy" {
			t.Errorf("protected are %v", list)
		}
	}, withTargets)
}

func TestInvalidPoliciesAreRefused(t *testing.T) {
	e := rig.New(t, withTargets)
	r := rig.Request("v", volume.NFS)
	v := e.MustCreate(r)
	for _, c := range [][3]string{
		{"snapshots", "true", "hourly=24"}, {"snapshots", "", "above 0"}, {"backups", "offsite", "hourly=24"},
		{"backup", "attic", "offsite, cellar"}, {"backup", "daily=7", "parameter backups"}, {"backups", "daily=7", "needs a target"},
	} {
		_, err := e.Create(t.Context(), rig.With(rig.Request("new", volume.NFS), c[0], c[1]))
		rig.WantKind(t, err, fault.Invalid, c[2])
		mutable := map[string]string{c[0]: c[1]}
		rig.WantKind(t, e.Modify(t.Context(), v.ID, mutable), fault.Invalid, c[2])
		if reason, err := e.Validate(t.Context(), v.ID, r.Capabilities, mutable); !strings.Contains(reason, c[2]) {
			t.Errorf("%v is validated with %q and %v", mutable, reason, err)
		}
	}
	_, err := e.Create(t.Context(), rig.With(rig.With(rig.Request("new", volume.NFS), class.ParamEphemeral, "true"), "snapshots", "daily=7"))
	rig.WantKind(t, err, fault.Invalid, "ephemeral")
	e.WantDatasets("v")
}

func TestDamagedPolicyCanBeReplaced(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.ZFS().Set(t.Context(), rig.Parent+"/v", zfs.Setting{Name: volume.PropPolicy, Value: `{"backup":"a","snapshots":"often"}`}))
	rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.sync": "always"}))
	rig.WantKind(t, wantPolicy(t, e, "v", "||").PolicyErr, fault.Precondition, "tarn protect")
	rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"snapshots": "none"}))
	rig.Must(t, wantPolicy(t, e, "v", "||").PolicyErr)
}

func TestLastBackupBelongsToOneTarget(t *testing.T) {
	e, at := rig.New(t, withTargets), time.Unix(1e9, 0)
	v := e.MustCreate(rig.With(rig.Request("v", volume.NFS), "backup", "offsite"))
	mark, err := wantPolicy(t, e, "v", "|offsite|").BackupSetting(at, record.MissedBackup{})
	rig.Must(t, errors.Join(err, e.ZFS().Set(t.Context(), rig.Parent+"/v", mark)))
	for target, want := range map[string]time.Time{"offsite": at, "cellar": {}} {
		rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"backup": target}))
		if got := wantPolicy(t, e, "v", "|"+target+"|").LastBackup(); !got.Equal(want) {
			t.Errorf("the last backup to %s is from %v", target, got)
		}
	}
}

func TestAutomaticSnapshotsSurviveASweepAndEndWithTheirVolume(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		for _, name := range []string{record.BackupPrefix + "1", record.ScheduledName(time.Now())} {
			e.MustCreate(rig.Request("v", protocol))
			rig.Must(t, e.ZFS().Snapshot(t.Context(), record.HiddenSnapshotSpec(rig.Parent+"/v@"+name)))
			rig.Must(t, e.Reconcile(t.Context()))
			_, err := e.ZFS().Get(t.Context(), rig.Parent+"/v@"+name)
			rig.Must(t, err)
			e.DeleteAll("v")
			e.WantEmpty()
		}
	})
}
