package main

// pieces is the plan. The number in each row is the last measured duration in minutes, on two cores without KVM.
// The machines differed in speed and load, by a factor of up to four.
var pieces = []piece{
	// This piece installs packages on this machine, and apt runs only once at a time.
	goTests("install", 18, "test-install", "TestInstall/bookworm", "TestInstall/trixie").in("test/install hack/release").on("bookworm trixie").alone(),
	goTests("bare", 16, "bare", "TestNFSNeedsNoPackage", "TestConformanceV0", "TestSanityV1", "TestGuestWithoutShellTools", "TestMoveOnABareNode", "TestLocalOnlyHostNeedsOnlyZFS",
		"TestCheckPasses", "TestTheWayFromTrueNAS", "TestGuestDeadServerWithoutShellTools", "TestGuestMountsMatchThoseOfTheHostsProgram", "TestGuestMountsMatchThoseOfTheHostsPrograms").
		in("test/bare pkg/linux/mount pkg/datapath/attach/nfs pkg/node test/system/move"),
	goTests("outage", 6, "outage", "TestDeadServer", "TestPair/EncryptedReboot").in("test/system/outage"),
	whole("move", 6, "move TARN_MOVES=2", "TestMove", "Neighbours CallsAfterAMove NodeRestart DirectoryDown RecoveredLocks Planned PowerLoss CalledOff Records").
		in("test/system/move").core("a pool moves by hand without losing a write"),

	failover("failover-data", 68, "Verify StandbyPowerLoss ActivePowerLoss UnsyncedWrite SitePowerLoss StaleHostAlone NetworkLoss Records").
		core("a pair loses no acknowledged write, and serves neither a stale copy nor two copies"),
	failover("failover-mistakes", 34, "PausedHost PacemakerStops CorosyncRestarts PeerLostDuringImport ShellInPool Administration Typos BrokenUnit UnfitStandby Records"),
	failover("failover-disks", unmeasured, "HungPool ExportsFail SwitchReboot CacheReturns EachLink BareImport Barriers Records"),
	failover("failover-outages", unmeasured, "HolderLost LinkCut WitnessLost DaemonRestart ServerStops DiskFails IdleNode RollingReboot SourceLostDuringResync Records"),
	failover("failover-repairs", 62, "FrozenHost DaemonHangs DeadNode SplitBrain ChangeSetting LargerDisks Records FullPool StaleCopy Undo"),
	whole("failover-shared", 20, "failover DISKS=SharedDisks", "TestFailoverWithSharedDisks", "PlannedMove PowerLoss UnsyncedWrite NetworkLoss Records").in(failoverTests).alone(),
	whole("failover-upgrade", 18, "failover DISKS=Upgrade", "TestFailoverWithUpgrade", "Packages Joined Split Switch Records").in(failoverTests).alone(),

	// Debian 12's OpenZFS must not send encrypted volumes.
	selected("migrate", 12, "migrate TARN_MOVES=1", "TestMigrate", "Obstacles ThereAndBack Interruptions Records Promotion").
		in(replicaTests).on("trixie").core("a migration loses no write, and old mounts cannot write after a promotion"),
	whole("standby", 4, "standby", "TestStandby", "Upgrade Vanished Downgrade Damaged NewDisks Reinstalled LostHost").
		in(replicaTests).core("a standby keeps what its source has lost"),
	whole("standby-keys", 4, "standby-keys", "TestReceiverKeys", "Passwords KMSKey").in(replicaTests).on("trixie"),
	long("replica-scenarios", 13, "pkg/protect/replica", "ScenariosOnZFS FullPoolsOnZFS").on("trixie"),
	long("replica-reports", 10, "pkg/protect/replica", "BadSectorsOnZFS DeletedLargeBlocksOnZFS LargerSectorsOnZFS MissingFeatureAndAltrootOnZFS HeldSpaceOfAThickDiskOnZFS "+
		"StackedDevicesOnZFS ReportOfARaisedRecordSize ReportOfARefusedProperty ReportOfAQuotaThatSnapshotsFill ReportOfAReusedSnapshotName ReportOfAPromotedClone "+
		"ReportOfALongProperty ReportOfABackupThatReadsTheStandby ReportOfAMountedStandby ReportOfATemporaryProperty ReportOfADiskWithLargeBlocks "+
		"MistakeOfAMountPointOnTheStandby MistakesOfACleanup"),

	long("local-v0", unmeasured, "test/sanity/local", "LocalConformanceV0"),
	// Only Debian 13 can expand a mounted local disk, and map the IDs of a dataset.
	long("local-v1", 10, "test/sanity/local", "LocalSanityV1").on("trixie"),
	long("local-features", 3, "test/e2e", "LocalVolumeCanBeIDMapped LocalVolumeKeepsItsFeatures").on("trixie"),
	goTests("local", 19, "local SCENARIOS=PowerLoss|Access", "TestLocalPowerLoss",
		"TestLocalAccess/OlderNode", "TestLocalAccess/OlderController", "TestLocalAccess/Migration", "TestLocalAccess/Promotion").
		in(replicaTests + " test/system/outage").core("a local pod loses no synced write, and cannot write to a demoted copy"),
	whole("years", 20, "years", "TestYears", "Upgrade Protect AddHost Migration Standby Promotion Backup Restore").
		in("test/system/years").on("trixie").core("an encrypted database outlasts an upgrade, and the loss of all machines and keys"),
	whole("years-from-0-4", 29, "years TARN_FROM=0.4.0", "TestYears", "Upgrade Protect AddHost Migration Standby Promotion Backup Restore").
		in("test/system/years").on("trixie"),

	whole("join", 15, "join", "TestJoin", "AddHost Migration Removal Standby Records LostCA").
		in(joinTests).core("a removed node cannot write, and saved keys replace a lost CA"),
	whole("switch", 19, "switch", "TestSwitch", "Upgrade List FirstHost OtherMachines End Migration Records").in(joinTests),

	whole("router-hosts", 20, "router HOSTS=TwoHosts", "TestRouterWithTwoHosts", "Sanity Trash MigrationAndPromotion").in(routerTests + " test/system/router/sanity"),
	whole("router-pair", 13, "router HOSTS=APair", "TestRouterWithAPair", "PowerLoss PlannedMove Records Problems").in(routerTests).alone(),
	whole("router-tokens", 9, "router HOSTS=Tokens", "TestRouterWithTokens", "PowerLoss Records").in(routerTests).alone(),

	backups("backup", 40, "Files Disks Delete Trash Clones Rollback Drain Keys RecursiveSnapshots Thick FullPool Reconcile PrivateMounts Manual ScheduleAndRetention Mistakes").
		core("files and disks return from their backups, also after clones, rollbacks and the trash"),
	backups("backup-content", 21, "Browse WritesDuringTheSnapshot MappedWrites LongPaths SmallHolesTakeNoSpace RebindOfADisk RebindWithAnInheritedKey ResticAlone RepeatedRestore Installations Upgrade UpgradeOfAnIdleDisk UpgradeRecordsChoices Password").
		core("a backup equals its snapshot, and older or foreign data never wins"),
	backups("backup-versions", 7, "CommandsOfOtherVersions CommandsWithoutADaemon"),
	backups("backup-local", 12, "MappedWrites LocalBackupReadsAllFilesOnlyAfterAMappedWrite ReadCost").on("trixie"),
	backups("backup-faults", 11, "KilledRestic KilledDaemon HungTarget FullTarget WrongPassword Damage AppendOnly PowerCuts").
		core("an interrupted or damaged backup never counts"),
	backups("backup-salvage", 8, "Salvage FetchAfterALostDirectory UnreadableBlock ForcedReceive").
		core("damage loses only the data that it has hit, and is named"),
	backups("backup-room", 9, "RoomForRestores RoomForCopies RoomForASlowBackup RoomOnAnEmptyPool").
		core("no restore, copy or backup fills a pool"),
	backups("backup-targets", 8, "DoubtfulSetup ZoneWithoutFiles SlowUploadDelaysNoOtherVolume UnfinishedUploadOutlastsThePrune HostsShareARepository "+
		"ScheduleNamesTheSnapshotsThatHoldTheSpace ForgetMakesRoomInAFullTarget"),
	backups("backup-schedules", 4, "ScheduleOfTrashAndClones ScheduleAtTheHeadroom Eviction Takeover").
		core("scheduled snapshots yield their space to running pods"),
	backups("backup-segments", 18, "SegmentHistories SegmentAudit").
		on("trixie").core("an incremental backup of a disk equals its snapshot"),
	// On Debian 12, the history of an encrypted disk tests the fallback to images.
	backups("backup-segments-older", 9, "SegmentHistories SegmentsByTheManual SegmentsFallBack SegmentsAfterAForcedReceive SegmentsWithTheReleasedVersion"),
	backups("backup-segments-features", 11, "SegmentsWithFeatures").on("trixie"),
	backups("backup-postgres", 7, "PostgresOnNFS PostgresOnExt4 ReplaceWithKills"),
	backups("backup-discard", 7, "GrowAfterALostHost Discard").
		core("a discarded copy keeps its writes, and a restored volume gets the size of its claim"),
	whole("backup-hosts", 8, "backup-hosts HOSTS=TwoHosts", "TestBackupsWithTwoHosts", "Router Standby Promotion Migration").
		in("test/system/backup").core("backups follow the promoted copy"),
	whole("backup-systemd", 4, "backup-hosts HOSTS=Systemd", "TestBackupsWithSystemd", "Restore Downgrade").in("test/system/backup"),

	// Only Debian 13 has NVMe's authentication, and a node that gives up a disk after a refused reconnect.
	goTests("nvme", 36, "nvme SCENARIOS=Life|Sanity|Backup",
		"TestC40ClonesBesideTheirSource/nvme_xfs", "TestLifeOfAnNVMeVolume", "TestConformanceV0/nvme_block", "TestSanityV1", "TestLostHost").in("test/e2e test/backup").on("trixie"),
	whole("nvme-reboot", 25, "nvme SCENARIOS=Reboot", "TestRebootWithNVMe", "Reboot PowerLoss Records").in(pathTests).on("trixie"),
	whole("nvme-migration", 13, "nvme SCENARIOS=Migration", "TestMigrate", "ThereAndBack Records Promotion").in(replicaTests).on("trixie"),
	whole("nvme-failover", 17, "nvme SCENARIOS=Failover", "TestFailoverWithSharedDisks", "PlannedMove PowerLoss UnsyncedWrite Records").in(failoverTests).alone(),
	whole("links", 14, "nvme SCENARIOS=Links TARN_CUTS=2", "TestLinks", "EachLink LatePath Expansion BothLinks Move Records NoPath").
		in(pathTests).on("trixie").core("iSCSI and NVMe disks lose no write with their links"),
	long("nvme-paths", 2, "pkg/datapath/attach/nvme", "GuestALatePathTakesOverACutLink GuestIOWaitsForTheOutageAndTheDiskSurvivesIt GuestASeveredDiskIsReplacedOnlyAfterItsUnmount "+
		"GuestChurnConfusesNoDisks GuestATenantsLogicalVolumeEndsWithItsDisk GuestTheSpareOutlastsAMissingNamespace GuestCallsRightAfterACutAreShort "+
		"GuestKeysAreUsedOrRefused").on("trixie"),
	long("nvme-keys", 1, "pkg/datapath/export/nvmet", "GuestAuthentication").on("trixie"),
	long("iscsi-paths", 10, "pkg/datapath/attach/iscsi", "GuestSessionOutlastsRefusals GuestSessionFollowsUnderMultipath GuestPathsOutlastEachLink GuestPathsGrowRightAfterAnOutage "+
		"GuestPathsWaitForTheOutage GuestPathsFollowTheirPool GuestPathsStayReadOnlyAndLeaveOtherDisks GuestPathsNameTheBlacklist GuestCallsRightAfterACutAreShort"),
	whole("multipath-migration", 5, "multipath SCENARIOS=Migration", "TestMultipathInAMigration", "There BackOnOneLink Records").in(pathTests),
	whole("multipath-failover", 17, "multipath SCENARIOS=Failover", "TestMultipathInAFailover", "PlannedMove PowerLoss Records").in(pathTests).alone(),

	cluster("k8s", 33).in("test/manifests/chart").core("claims keep their data through snapshots, upgrades and a dead node"),
	cluster("k8s-rebind", 16).core("a rebuilt cluster gets its data back"),
	cluster("k8s-local", 23).core("a local volume never has two writers, even with a frozen kubelet"),
	cluster("k8s-move", 14),
	cluster("k8s-router", 70),
	cluster("k8s-join", 19).in("cmd/kubectl-tarn"),
	cluster("k8s-backup", 6),
	cluster("k8s-plugin", 14).in("cmd/kubectl-tarn"),
	cluster("k8s-manual", 20).only("QuickStart").in("cmd/kubectl-tarn"),
	cluster("k8s-manual", 20).only("GettingStarted").in("cmd/kubectl-tarn"),
	cluster("k8s-manual", 20).only("SingleMachine").in("cmd/kubectl-tarn"),
	// The plugin misses the heartbeats of a starved guest.
	cluster("k8s-import", 43).only("Moves").in("cmd/kubectl-tarn").byHand().alone(),
	cluster("k8s-import", unmeasured).only("Kills").in("cmd/kubectl-tarn").byHand().alone(),
	cluster("k8s-nvme", 21),
	whole("owners", 21, "owners", "TestOwners", "Import Interruption UndoWithoutEdits Upgrade Replace Restore Adoption ForceAfterUndo Quota Discard").
		in("test/owners test/flux").needing("k8s-programs"),

	long("volumes", 8, "test/e2e", "BackupOfAllVolumes EncryptedSnapshotsAndClones EncryptedVolumesWithAMisbehavingKMS RollbackOfRekeyedVolumesWithoutDaemon "+
		"RollbackIsFinishedAfterACrash RollbackRefusesUsersOnTheHost RollbackWithoutSpace TopFollowsEncryptedVolumesThroughTheTrash TopFollowsReusedIDs"),
	long("older-versions", 3, "test/e2e", "AnUpgradeReportsATargetOnTheWrongZvol EachVersionAnswersForAnotherHostsPool"),
	long("cases", 1, "test/cases", "EmptyNVMeVolumesAreCheapAndHaveNoStripes TheManualsFilterLetsLVMUseARawNVMeVolume OnlyDisksCanMapUserIDs OnePoolOfTwoFails"),
	// Only Debian 13's OpenZFS replaces a device that is open.
	long("devices", 5, "test/cases", "APublishWaitsForTheFinalDevice ABackupWaitsForTheFinalDevice ARestoredVolmodeOutdatesTheDevice").on("trixie"),
	long("nfs-groups", 1, "pkg/cli/setup", "GuestMountedClientGetsItsGroupsAfterTheFix"),
	long("power-losses", 12, "test/faults/steps", "PowerLossAtEachStep"),
	whole("faults", 42, "faults-sample", "TestEachStepInGuest", "nfs iscsi-ext4 iscsi-block iscsi-secrets nfs-encrypted iscsi-encrypted").in("test/faults/steps"),
}

const (
	failoverTests = "test/system/failover"
	joinTests     = "test/system/join"
	pathTests     = "test/system/paths"
	replicaTests  = "test/system/replica"
	routerTests   = "test/system/router"
)
