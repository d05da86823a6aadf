package fitness

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/verify"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

func has(text, part string) bool { return (text == "") == (part == "") && strings.Contains(text, part) }

func TestAHostReportsItsObstaclesAndRisks(t *testing.T) {
	cause := errors.New("the cause")
	for i, c := range []struct {
		missing, layout, backup   string
		typo, kms, tool, cache    error
		result                    verify.Result
		isProtected, usesLastGood bool
		obstacle, warning         string
		caches                    int
	}{
		{},
		{missing: "sys/module/zfs", obstacle: "no ZFS module"},
		{missing: "proc/drbd", obstacle: "without DRBD"},
		{tool: cause, obstacle: "no zpool"},
		{kms: cause, obstacle: "cannot use KMS"},
		{cache: cause, warning: CacheAdvice, caches: 2},
		{cache: cause, isProtected: true},
		{typo: cause, warning: "last working description"},
		{backup: "no restic", warning: "a cannot make backups: no restic"},
		{usesLastGood: true, warning: "last working configuration"},
		{layout: "meta-disk internal;", warning: "Split the disks"},
		{result: verify.Repaired, warning: "has repaired"},
		{result: verify.ActiveDamaged, warning: "is damaged"},
		{result: verify.StandbyDamaged, warning: "is damaged"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, err := ha.Parse(fakeha.Description)
			if err != nil {
				t.Fatal(err)
			}
			cluster.Hosts[0].ProtectedCache = c.isProtected
			root := fstest.MapFS{
				"sys/module/zfs": {}, "proc/spl/kstat/zfs/tank/state": {}, "proc/drbd": {Data: []byte(fakeha.Proc(fakeha.Active))},
				"etc/drbd.d/tarn-tank.res": {Data: []byte(c.layout)},
			}
			delete(root, c.missing)
			w := &Watcher{
				Host: "a", Root: root, UsesLastGood: c.usesLastGood,
				BackupTargets: []string{"offsite"}, BackupObstacle: func(context.Context) string { return c.backup },
				Cluster:      func() (*ha.Cluster, error) { return cluster, c.typo },
				KMS:          func() []kms.Status { return []kms.Status{{Err: c.kms}} },
				LookPath:     func(string) (string, error) { return "", c.tool },
				CheckCache:   func(string) error { return c.cache },
				SectorBytes:  func(string) (int, error) { return 512, nil },
				Survey:       func(context.Context, *ha.Cluster) *status.Cluster { return &status.Cluster{Active: "b"} },
				LastVerified: func(context.Context, string) (verify.Record, error) { return verify.Record{Result: c.result}, nil },
			}
			w.Start(t.Context())
			synctest.Wait()
			f := w.Report()
			s := w.State()
			if s.Err != nil || s.Cluster.Active != "b" || !has(f.Obstacle, c.obstacle) || !has(strings.Join(f.Warnings, ";"), c.warning) ||
				s.Upkeep.VolatileCaches != c.caches || (s.Upkeep.Damage != "") != (c.warning == "is damaged") {
				t.Errorf("case %d: %+v, %+v, %v", i, f, s.Upkeep, s.Err)
			}
		})
	}
}

func TestHostsAreCompared(t *testing.T) {
	answer := func(pool, key string, sectorBytes int) directory.Answer {
		return directory.Answer{
			Reports: []directory.Report{{Key: directory.Key{Pool: pool}, State: directory.Online, Identity: map[string]string{"the master key": key}}},
			Fitness: &directory.Fitness{SectorBytes: []int{sectorBytes}},
		}
	}
	active := answer("tank", "k", 4096)
	for _, c := range []struct {
		standby           directory.Answer
		obstacle, warning string
	}{
		{active, "", ""},
		{directory.Answer{Err: errors.New("refused")}, "does not answer", ""},
		{directory.Answer{Reports: active.Reports}, "", "cannot report"},
		{answer("tank", "x", 4096), "the master key", ""},
		{answer("tnak", "k", 4096), "their pools", ""},
		{answer("tank", "k", 512), "", "sectors of 512 bytes"},
		{answer("tank", "k", 0), "", ""},
	} {
		if f := Of("b", c.standby, active); !has(f.Obstacle, c.obstacle) || !has(strings.Join(f.Warnings, ";"), c.warning) {
			t.Errorf("got %+v, want %q and %q", f, c.obstacle, c.warning)
		}
	}
}

func TestAMissingBackupTargetIsOnlyAWarning(t *testing.T) {
	with := func(targets ...string) directory.Answer {
		return directory.Answer{Fitness: &directory.Fitness{BackupTargets: targets}}
	}
	if f := Of("a", with("near"), with("near", "far")); f.Obstacle != "" || len(f.Warnings) != 1 || !has(f.Warnings[0], "a lacks the backup target far") {
		t.Errorf("got %+v", f)
	}
}

func TestHostsOfAPairNeedTheSameInstallation(t *testing.T) {
	with := func(installation string) directory.Answer {
		backup := config.Backup{Targets: []config.BackupTarget{{Name: "far", Installation: installation}}}
		return directory.Answer{Fitness: &directory.Fitness{BackupTargets: backup.Names(), BackupInstallations: backup.Installations()}}
	}
	for other, want := range map[string]string{"production": "", "staging": `"production" on a, but "staging"`, "": `"production" on a, but ""`} {
		if f := Of("a", with("production"), with(other)); f.Obstacle != "" || !has(strings.Join(f.Warnings, ";"), want) {
			t.Errorf("%q: got %+v", other, f)
		}
	}
}
