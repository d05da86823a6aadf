package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestARouterFindsTheHostOfAVolume(t *testing.T) {
	s, a, b := twoRoutedHosts(t, true)
	a.create("one", "web")
	b.create("two", "data")
	a.scheduledSnapshot("one")
	snapshot := b.scheduledSnapshot("two")
	b.WriteData("two", volume.NFS, "ruined")

	s.prints("snapshots", `(?s)shop/web +a/one.*shop/data +b/two`)
	s.prints("snapshots shop/data", "b/two", "!a/one")
	s.prints("rollback shop/data "+snapshot+" --yes", "rolled back")
	b.wantText(s.prints("volumes --pv-yaml", "a/one"), "two")
	b.wantText(s.prints("clone shop/data "+snapshot, "name: data-restored"), "two")
	s.prints("protect shop/web two --snapshots daily=3", `a/one +daily=3`, `b/two +daily=3`, "!clone")
	s.fails("protect shop/nothing", "does not exist")
	s.fails("protect --namespace blog", "no volume matches")
	s.prints("pool status", "no pool has a second host")
}

func TestARouterMergesTheTrash(t *testing.T) {
	s, a, b := twoRoutedHosts(t, true)
	rig.Must(t, a.Delete(t.Context(), a.create("one", "web", "keepDeleted", "7d")))
	rig.Must(t, b.Delete(t.Context(), b.create("two", "data", "keepDeleted", "7d")))
	s.prints("trash list", "a/one", "b/two")
	b.wantText(s.prints("trash restore shop/data"), "two")
	b.machine.Stop()
	s.fails("trash empty shop/web --yes", "may also be in a pool that cannot be read", "!removed")
	s.prints("trash empty a/one --yes", "removed a/one")
	a.WantTrash()
}

func TestARouterNeverGuessesTheVolumeOfAClaim(t *testing.T) {
	s, a, b := twoRoutedHosts(t, true)
	a.create("retained", "data")
	b.create("present", "data")
	snapshot := a.scheduledSnapshot("retained")
	changes := []string{"rollback %s --yes " + snapshot, "clone %s " + snapshot, "protect %s --snapshots daily=1"}
	for _, line := range changes {
		s.fails(fmt.Sprintf(line, "shop/data"), "several volumes: use one of a/retained, b/present")
	}
	b.machine.Stop()
	for _, line := range changes {
		s.fails(fmt.Sprintf(line, "shop/data"), "pass a/retained if you mean that volume")
		s.prints(fmt.Sprintf(line, "a/retained"))
	}
}

func TestARouterKeepsToItsPools(t *testing.T) {
	s, a, _ := twoRoutedHosts(t, false)
	a.create("one", "web")
	other := s.addRouting("spare", "private", a.repository, "production")
	id := other.create("secret", "secret", "backup", "offsite")
	other.MustSnapshot("kept", id)
	s.prints("protect --all --backup offsite --snapshots daily=3", "a/one", "!secret")
	s.prints("backup run", "a/one", "!secret")
	other.backUp()
	for _, line := range []string{"snapshots", "backup list", "volumes --pv-yaml", "backup restore --all --dry-run", "backup forget -n shop --dry-run"} {
		s.prints(line, "!secret")
	}
	for _, line := range []string{"rollback %s kept --yes", "protect %s", "describe %s", "backup run %s", "backup restore %s --as copy --to-pool spare", "backup forget %s --yes"} {
		s.fails(fmt.Sprintf(line, id), "does not exist|no backup|no host backs up")
	}
	other.MustCreate(rig.With(rig.With(rig.Request("routed", volume.NFS), "pool", "spare"), "backup", "offsite"))
	s.prints("backup run", "spare/routed", "!secret")
}

func TestProtectChecksAllHostsFirst(t *testing.T) {
	s := newRouterSite(t)
	s.add("a", newRepository(), "").create("one", "web")
	s.add("b", repository{}, "").create("two", "data")
	s.fails("protect --all --backup offsite", "host host-b: .*offsite")
	s.prints("protect --all", "a/one", "!offsite")
}

func TestARouterNamesSilentHosts(t *testing.T) {
	s, a, b := twoRoutedHosts(t, true)
	a.create("one", "web", "backup", "offsite")
	a.scheduledSnapshot("one")
	a.backUp()
	b.machine.Stop()
	for line, there := range map[string]string{
		"snapshots --sort age": "snapshots --sort=age", "backup list -n shop": "backup list --namespace=shop", "backup run": "backup run", "protect --all": "protect --all",
	} {
		s.fails(line, "a/one", "host-b does not answer .*run `tarn "+there+"` there")
	}
	s.fails("rollback b/x it's;", "run `tarn rollback b/x 'it'.''s;'` there")
	s.fails("status", "run `tarn status` there", `a +host-a +ONLINE`, "Claims in the readable pools: 1. With snapshots: 1. With a backup: 1. With a standby: 0.", "!No problems")
	s.prints("backup list --host HOST-A", "a/one")
	s.fails("backup list --host other", "exactly one of .*host-a")
}

func TestARoutersReportHasThoseOfItsHosts(t *testing.T) {
	s, _, b := twoRoutedHosts(t, true)
	b.machine.Stop()
	s.prints("report --json "+filepath.Join(t.TempDir(), "report.tar.gz"), `"hosts/[12]-host-a/pools.txt",\s+"bytes": 1048576`, "run `tarn report` there")
}

func TestDescribeShowsOnlyCopiesThatExist(t *testing.T) {
	s, a, _ := twoRoutedHosts(t, true)
	a.create("one", "web")
	s.prints("describe shop/web", `Host: +host-a`, `Export: +none`, `Snapshot: +none;`, `Backup: +none;`, `Standby: +none`)
	s.prints("protect shop/web --snapshots daily=3 --backup offsite")
	s.prints("describe shop/web", `Snapshot: +none yet; the schedule is daily=3`, `Backup: +none yet`)
	snapshot := a.scheduledSnapshot("one")
	a.backUp()
	s.prints("describe shop/web", `Snapshot: +\w+ old .`+snapshot, `Backup: +\w+ old .*offsite`)
	s.prints("backup forget shop/web --yes")
	s.prints("describe shop/web", `Backup: +none`)
	a.backUp()
	a.machine.Stop()
	s.fails("describe a/one", `Snapshot: +unknown`, `Backup: +\w+ old`, "does not answer")
}

func TestStatusFitsOnOneScreen(t *testing.T) {
	var o dispatch.Overview
	for i := range 50 {
		name := fmt.Sprint("storage-", i)
		o.Problems = append(o.Problems, dispatch.Problem{Host: name, Severity: "warning", Summary: "pool nearly full", Message: strings.Repeat("advice ", 30)})
		o.Hosts = append(o.Hosts, dispatch.HostRow{Name: name, Version: "v0.5.0"})
		o.Pools = append(o.Pools, dispatch.PoolRow{Name: name, Host: name, State: "ONLINE", UsedBytes: int64(i), AvailableBytes: int64(100 - i)})
	}
	o.Pools[30].State, o.Hosts[40].Error = "DEGRADED", "no answer"
	var short, wide strings.Builder
	rig.Must(t, statusScreen{}.print(&short, o))
	rig.Must(t, statusScreen{isWide: true}.print(&wide, o))
	for i, line := range strings.Split(short.String(), "\n") {
		if i >= 24 || len(line) > 80 {
			t.Fatalf("line %d is outside the screen:\n%s", i, &short)
		}
	}
	for _, want := range []string{"DEGRADED", "49%", "storage-40", "and 46 more"} {
		if !strings.Contains(short.String(), want) {
			t.Errorf("%q is missing:\n%s", want, &short)
		}
	}
	if strings.Count(wide.String(), "full: advice") != 50 {
		t.Errorf("the wide status lacks problems:\n%s", &wide)
	}
}
