package main

import (
	"strings"
	"time"
)

const (
	pieceLimit = 45 * time.Minute
	// toolsLimit allows for building the guest images or Kubernetes, which later runs find in the cache.
	toolsLimit = 2 * time.Hour
)

// piece is a part of the qualification that needs no other part.
type piece struct {
	name string
	// minutes is the planned duration on two cores without KVM.
	minutes int
	// tools and target are arguments of make. Only the target counts toward pieceLimit.
	tools, target []string
	// started is the output that shows that the piece has reached its first test.
	started string
	// proofs must all be in the output, because `go test` also succeeds if it selects nothing.
	proofs []string
}

var pieces = []piece{
	goTests("install", 25, "test-install", "TestInstall/bookworm", "TestInstall/trixie"),
	whole("move", 10, "move TARN_MOVES=2", "TestMove", "Neighbours CallsAfterAMove NodeRestart DirectoryDown RecoveredLocks Planned PowerLoss CalledOff Records"),
	failover("failover-mistakes", "PausedHost PacemakerStops CorosyncRestarts PeerLostDuringImport ShellInPool Administration Typos BrokenUnit UnfitStandby Records"),
	failover("failover-disks", "HungPool ExportsFail SwitchReboot CacheReturns EachLink Verify BareImport Barriers StandbyPowerLoss Records"),
	failover("failover-outages", "ActivePowerLoss UnsyncedWrite SitePowerLoss HolderLost LinkCut StaleHostAlone WitnessLost DaemonRestart ServerStops DiskFails IdleNode RollingReboot SourceLostDuringResync Records"),
	failover("failover-repairs", "FrozenHost DaemonHangs DeadNode SplitBrain ChangeSetting LargerDisks Records FullPool StaleCopy Undo"),
	whole("failover-shared", 10, "failover DISKS=SharedDisks", "TestFailoverWithSharedDisks", "PlannedMove PowerLoss UnsyncedWrite NetworkLoss Records"),
	whole("failover-upgrade", 18, "failover DISKS=Upgrade", "TestFailoverWithUpgrade", "Packages Joined Split Switch Records"),
	// Debian 12's OpenZFS must not send encrypted volumes.
	selected("migrate", 10, "migrate TARN_MOVES=1 TARN_IMAGE=trixie", "TestMigrate", "Obstacles ThereAndBack Interruptions Records Promotion"),
	whole("join", 12, "join", "TestJoin", "AddHost Migration Removal Standby Records LostCA"),
	whole("years", 15, "years", "TestYears", "Upgrade Protect AddHost Migration Standby Promotion Backup Restore"),
	whole("standby", 4, "standby", "TestStandby", "Upgrade Vanished Downgrade Damaged NewDisks Reinstalled"),
	whole("router-hosts", 15, "router HOSTS=TwoHosts", "TestRouterWithTwoHosts", "Sanity Trash MigrationAndPromotion"),
	whole("router-pair", 13, "router HOSTS=APair", "TestRouterWithAPair", "PowerLoss PlannedMove Records Problems"),
	whole("router-tokens", 10, "router HOSTS=Tokens", "TestRouterWithTokens", "PowerLoss Records"),
	goTests("bare", 12, "bare", "TestNFSNeedsNoPackage", "TestConformanceV0", "TestSanityV1", "TestGuestWithoutShellTools", "TestMoveOnABareNode"),
	backups("backup", 20, "Files Disks Delete Trash Clones Rollback Drain Keys RecursiveSnapshots Thick FullPool Reconcile PrivateMounts Manual ScheduleAndRetention Mistakes"),
	backups("backup-schedules", 8, "ScheduleOfTrashAndClones ScheduleAtTheHeadroom Eviction Takeover"),
	whole("backup-hosts", 8, "backup-hosts HOSTS=TwoHosts", "TestBackupsWithTwoHosts", "Router Standby Promotion Migration"),
	whole("backup-systemd", 4, "backup-hosts HOSTS=Systemd", "TestBackupsWithSystemd", "Restore Downgrade"),
	backups("backup-postgres", 10, "PostgresOnNFS PostgresOnExt4"),
	backups("backup-faults", 15, "KilledRestic KilledDaemon HungTarget FullTarget WrongPassword Damage AppendOnly PowerCuts"),
	goTests("nvme", 15, "nvme SCENARIOS=Life|Sanity|Backup TARN_IMAGE=trixie",
		"TestC40ClonesBesideTheirSource/nvme_xfs", "TestLifeOfAnNVMeVolume", "TestConformanceV0/nvme_block", "TestSanityV1", "TestLostHost"),
	whole("links", 8, "nvme SCENARIOS=Links TARN_IMAGE=trixie TARN_CUTS=2", "TestLinks", "EachLink LatePath Expansion BothLinks Move Records NoPath"),
	// Only Debian 13's node gives up a disk after a refused reconnect.
	whole("nvme-reboot", 8, "nvme SCENARIOS=Reboot TARN_IMAGE=trixie", "TestRebootWithNVMe", "Reboot PowerLoss Records"),
	cluster("k8s", 25),
	cluster("k8s-rebind", 20),
	cluster("k8s-move", 12),
	cluster("k8s-router", 20),
	cluster("k8s-join", 25),
	cluster("k8s-backup", 12),
	whole("faults", 10, "faults-sample", "TestEachStepInGuest", "nfs iscsi-ext4 iscsi-block iscsi-secrets nfs-encrypted iscsi-encrypted"),
}

func passLine(test string) string { return "--- PASS: " + test + " (" }

func goTests(name string, minutes int, target string, tests ...string) piece {
	p := piece{name: name, minutes: minutes, tools: []string{"vm-images"}, target: strings.Fields(target), started: "=== RUN   " + tests[0]}
	for _, test := range tests {
		p.proofs = append(p.proofs, passLine(test))
	}
	return p
}

// whole returns a piece whose target runs all scenarios of a test.
func whole(name string, minutes int, target, test, scenarios string) piece {
	var tests []string
	for scenario := range strings.FieldsSeq(scenarios) {
		tests = append(tests, test+"/"+scenario)
	}
	return goTests(name, minutes, target, tests...)
}

// selected returns a piece that runs only some scenarios of a test.
func selected(name string, minutes int, target, test, scenarios string) piece {
	return whole(name, minutes, target+" SCENARIOS="+strings.ReplaceAll(scenarios, " ", "|"), test, scenarios)
}

func failover(name, scenarios string) piece {
	return selected(name, 26, "failover DISKS=DRBD TARN_MOVES=1 TARN_LOAD=1", "TestFailoverWithDRBD", scenarios)
}

func backups(name string, minutes int, scenarios string) piece {
	tests := strings.Fields("Test" + strings.ReplaceAll(scenarios, " ", " Test"))
	return goTests(name, minutes, "backup SCENARIOS="+strings.ReplaceAll(scenarios, " ", "|"), tests...)
}

func cluster(target string, minutes int) piece {
	return piece{
		name: target, minutes: minutes, tools: []string{"vm-images", "k8s-programs"}, target: []string{target},
		started: "s  the storage host joins", proofs: []string{"k8s: all steps passed"},
	}
}
