package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// commandsIn returns the commands in the history of a description, without the program's name.
func commandsIn(description string) (lines []string) {
	for _, match := range regexp.MustCompile(`(?m)^\d.*?  tarn (.*)$`).FindAllStringSubmatch(description, -1) {
		lines = append(lines, match[1])
	}
	return lines
}

func TestEachCommandOfAHistoryGivesItsData(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	original := a.uuid("one")
	a.WriteData("one", volume.NFS, "at the snapshot")
	s.prints("snapshots create shop/web --name before", "shop/web +a/one +before")
	a.WriteData("one", volume.NFS, "at the end")
	s.prints("backup restore shop/web --replace --yes", "the snapshot before ends when")
	s.prints("trash list", original+" +replaced")
	commands := commandsIn(s.prints("describe shop/web", "backup +replaced", "snapshot +replaced", "trash +replaced", "!b/two"))
	if len(commands) != 3 {
		t.Fatalf("the history has %q", commands)
	}
	for _, line := range commands {
		switch {
		case strings.HasPrefix(line, "clone"):
			a.wantText(s.prints(line), "at the snapshot")
			a.wantText(s.prints("clone shop/web before --as other --full"), "at the snapshot")
			a.wantText(s.prints("clone "+original+" tarn-trash --as last"), "at the end")
			s.prints("clone shop/web tarn-trash --as last", "already existed")
		case strings.Contains(line, "--replace"):
			s.prints(line+" --yes", "already has that data")
		}
	}
	s.prints(commands[2] + " --yes")
	s.prints("snapshots shop/web", "before +manual", "!tarn-trash")
	a.WantData("one", volume.NFS, "at the end")
}

func TestTheLastStateInTheTrashIsThatOfTheLastStay(t *testing.T) {
	s, a, _ := twoRoutedHosts(t, true)
	id := a.create("one", "web", "keepDeleted", "7d")
	s.fails("clone shop/web tarn-trash", "not in the trash")
	for _, text := range []string{"first", "second"} {
		a.WriteData("one", volume.NFS, text)
		rig.Must(t, a.Delete(t.Context(), id))
		a.wantText(s.prints("clone shop/web tarn-trash"), text)
		commands := commandsIn(s.fails("describe shop/web", "has no volume now", "trash +deleted"))
		s.prints(commands[slices.IndexFunc(commands, func(line string) bool { return strings.HasPrefix(line, "trash") })], "restored a/one")
	}
	s.fails("describe shop/nothing", "does not exist")
}

func TestEmptyingTheTrashNamesTheLoss(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	rig.Must(t, a.Delete(t.Context(), a.create("cache", "cache", "keepDeleted", "7d")))
	replaced := a.uuid("one")
	s.prints("backup restore shop/web --replace --yes")
	s.fails("trash empty", "shop/web .* from before its replacement, .* after its last backup", "shop/cache .* manual snapshots, .* no backup", "use --yes")
	s.prints("backup run shop/web")
	s.fails("backup forget "+replaced, "can be the only copy")
	s.prints("backup forget " + replaced + " --yes")
	s.fails("trash empty", "from before its replacement for good, .* no backup", "!last backup", "!cannot list")
}

func TestARepositoryThatHangsBlocksNoCleanup(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	s.prints("backup restore shop/web --replace --yes")
	_, resume := a.repository.Stall("list")
	defer resume()
	s.prints("trash empty --yes", "cannot list all backups", "removed a/one")
}

func TestAReplacementNamesNoSnapshotThatIsGone(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	s.prints("snapshots create shop/web --name gone")
	dataset := regexp.MustCompile(`tank/\S+@\S+`).FindString(s.prints("snapshots shop/web -o wide"))
	rig.Must(t, a.ZFS().DestroyDeferred(t.Context(), dataset))
	s.prints("backup restore shop/web --replace --dry-run", "!the snapshot gone")
}

func TestASnapshotOfANamespace(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	a.create("three", "log")
	s.prints("snapshots create shop/log --name taken")
	s.fails("snapshots create -n shop --name taken", "already has a snapshot of that name", "b/two")
	s.prints("snapshots shop/web", "no snapshots")
	s.prints("snapshots create -n shop --keep 2d", "a/one", "a/three", "b/two", time.Now().Add(48*time.Hour).Format(time.DateOnly))
	s.prints("snapshots shop/log", "taken +manual", `manual\.\S+ +manual`)
	for flags, refusal := range map[string]string{
		"": "nothing is selected", "shop/web --name a@b": "name is", "shop/web --name tarn-trash": "name is", "shop/web --name=": "name is",
		"shop/web --keep soon": "--keep is", "shop/web --keep 30": "--keep is", "shop/web --keep 6m": "an hour or more", "shop/nothing": "does not exist",
	} {
		s.fails(strings.TrimSpace("snapshots create "+flags), refusal)
	}
}

func TestProtectAsksBeforeAScheduleDestroysAnything(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	s.prints("protect shop/web --snapshots daily=90")
	for days := 3; days > 0; days-- {
		name := rig.Parent + "/one@" + record.ScheduledName(time.Now().AddDate(0, 0, -days))
		rig.Must(t, a.ZFS().Snapshot(t.Context(), zfs.SnapshotSpec{Names: []string{name}}))
	}
	s.prints("protect shop/web --snapshots daily=3", "!destroys")
	s.fails("protect -n shop --snapshots daily=1", "shop/web .* destroys 2 of its 3 snapshots", "!shop/data", "use --yes")
	s.prints("protect shop/web", "daily=3")
	s.prints("protect shop/web --snapshots none", "!destroys")
	s.prints("protect shop/web --snapshots daily=2 --yes", "destroys 1 of", "daily=2")
	s.prints("backup run shop/web")
	s.fails("protect shop/web --backups yearly=1", "destroys 2 of its 2 backups")
	s.prints("protect shop/web --backup none")
	s.fails("protect shop/web --backup offsite --backups yearly=1", "destroys 2 of its 2 backups")
	s.prints("protect shop/web --backup none --backups yearly=1")
	s.fails("protect shop/web --backup offsite", "destroys 2 of its 2 backups")
}

func TestProtectAsksJustAfterAReplacement(t *testing.T) {
	s, _, _ := hostsWithBackups(t, true, "data")
	s.prints("backup restore shop/web --replace --yes")
	s.fails("protect shop/web --backups yearly=1", "may destroy some of its 1 earlier backups")
}

func TestTheHistoryOfADeletedClaimNamesWhatItLacks(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	rig.Must(t, a.Delete(t.Context(), "a/one"))
	a.repository.Outage = errors.New("the bucket is gone")
	s.fails("describe shop/web", "may be incomplete: .*the bucket is gone")
}

func TestAHistoryTellsSnapshotsOfOneNameApart(t *testing.T) {
	s, a, _ := twoRoutedHosts(t, true)
	id := a.create("one", "web")
	s.prints("snapshots create shop/web --name before")
	_, err := a.CreateSnapshot(t.Context(), "snapshot-1", id, map[string]string{"csi.storage.k8s.io/volumesnapshot/name": "before"})
	rig.Must(t, err)
	commands := commandsIn(s.prints("describe shop/web"))
	if len(commands) != 2 || s.prints(commands[0]) == s.prints(commands[1]) {
		t.Errorf("the history has %q", commands)
	}
}

func TestStatusShowsAWaitingReplacement(t *testing.T) {
	s, _, _ := damagedHosts(t)
	const line = "backup restore shop/web --replace "
	s.prints(line + "--step restore --confirmed " + regexp.MustCompile(`[0-9a-f]{32}`).FindString(s.prints(line+"--dry-run --json")))
	s.fails("status", "WAITING REPLACEMENT", "shop/web +a/restored-", "pools: 2") // no router's daemon runs
}

func TestAHistorySpansHosts(t *testing.T) {
	s, a, b := twoRoutedHosts(t, true)
	first := a.create("one", "web", "keepDeleted", "7d")
	for i := range record.MaxLabeled {
		s.prints(fmt.Sprint("snapshots create shop/web --name s", i))
	}
	rig.Must(t, a.Delete(t.Context(), first))
	second := b.create("two", "web", "keepDeleted", "7d")
	s.prints("describe shop/web", "snapshot +deleted", "trash +deleted")
	a.wantText(s.prints("clone "+second+" s0 --as early"), "one")
	a.wantText(s.prints("clone shop/web tarn-trash --as last"), "one")
	rig.Must(t, b.Delete(t.Context(), second))
	s.fails("clone shop/web tarn-trash", "several deleted volumes")
	s.fails("clone shop/web missing", "does not exist")
}
