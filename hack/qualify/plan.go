package main

import "slices"

// pieces is the plan. Their durations are in results.json.
var pieces = slices.Concat(ownPieces, storageSuite(10))

// ownPieces run Tarn's own tests.
var ownPieces = []piece{
	// This piece installs packages on this machine, and apt runs only once at a time.
	goTests("install", "test-install", "TestInstall/bookworm", "TestInstall/trixie").in("test/install hack/release").on("bookworm trixie").alone(),
	goTests("bare", "bare", "TestNFSNeedsNoPackage", "TestConformanceV0", "TestSanityV1", "TestGuestWithoutShellTools", "TestMoveOnABareNode", "TestLocalOnlyHostNeedsOnlyZFS",
		"TestCheckPasses", "TestTheWayFromTrueNAS", "TestGuestDeadServerWithoutShellTools", "TestGuestMountsMatchThoseOfTheHostsProgram", "TestGuestMountsMatchThoseOfTheHostsPrograms").
		in("test/bare pkg/linux/mount pkg/datapath/attach/nfs pkg/node test/system/move"),
	goTests("outage", "outage", "TestDeadServer", "TestPair/EncryptedReboot").in("test/system/outage"),
	whole("move", "move TARN_MOVES=2", "TestMove", "Neighbours CallsAfterAMove NodeRestart DirectoryDown RecoveredLocks Planned PowerLoss CalledOff Records").
		in("test/system/move").core("a pool moves by hand without losing a write"),
	whole("move-versions", "move-versions", "TestMoveBetweenVersions", "OneHost ToTheOlderHost ToTheNewerHost BothHosts Records").in("test/system/move"),

	long("comeback", "test/comeback", comebackTests).core("a node that has lost a volume never writes its old data, even if the volume returns"),
	long("comeback-13", "test/comeback", comebackTests).on("trixie"),
	whole("lost-node", "lost-node", "TestLostNode", lostNodeScenarios).in("test/system/nodes"),
	whole("lost-node-13", "lost-node", "TestLostNode", lostNodeScenarios).in("test/system/nodes").on("trixie"),

	failover("failover-data", "Verify StandbyPowerLoss ActivePowerLoss UnsyncedWrite SitePowerLoss StaleHostAlone NetworkLoss Records").
		core("a pair loses no acknowledged write, and serves neither a stale copy nor two copies"),
	failover("failover-mistakes", "PausedHost PacemakerStops CorosyncRestarts PeerLostDuringImport ShellInPool Administration Typos BrokenUnit UnfitStandby Records"),
	failover("failover-disks", "HungPool ExportsFail SwitchReboot CacheReturns EachLink BareImport Barriers Records"),
	failover("failover-outages", "HolderLost LinkCut WitnessLost DaemonRestart ServerStops DiskFails IdleNode RollingReboot SourceLostDuringResync Records"),
	failover("failover-repairs", "FrozenHost DaemonHangs DeadNode SplitBrain ChangeSetting LargerDisks Records FullPool StaleCopy Undo"),
	whole("failover-shared", "failover DISKS=SharedDisks", "TestFailoverWithSharedDisks", "PlannedMove PowerLoss UnsyncedWrite NetworkLoss Records").in(failoverTests).alone(),
	whole("failover-upgrade", "failover DISKS=Upgrade", "TestFailoverWithUpgrade", "Switch Packages Joined Split PlannedMove Records").in(failoverTests).alone(),
	whole("failover-versions", "failover DISKS=TwoVersions", "TestFailoverWithTwoVersions", "OneHost ToTheOlderHost ToTheNewerHost BothHosts Records").in(failoverTests).alone(),

	// Debian 12's OpenZFS must not send encrypted volumes.
	selected("migrate", "migrate TARN_MOVES=1", "TestMigrate", "Obstacles ThereAndBack Interruptions Records Promotion").
		in(replicaTests).on("trixie").core("a migration loses no write, and old mounts cannot write after a promotion"),
	whole("standby", "standby", "TestStandby", "Upgrade Vanished Damaged NewDisks Reinstalled LostHost").
		in(replicaTests).core("a standby keeps what its source has lost"),
	whole("standby-keys", "standby-keys", "TestReceiverKeys", "Passwords KMSKey").in(replicaTests).on("trixie"),
	long("replica-scenarios", "pkg/protect/replica", "ScenariosOnZFS FullPoolsOnZFS").on("trixie"),
	long("replica-reports", "pkg/protect/replica", "BadSectorsOnZFS DeletedLargeBlocksOnZFS LargerSectorsOnZFS MissingFeatureAndAltrootOnZFS HeldSpaceOfAThickDiskOnZFS "+
		"StackedDevicesOnZFS ReportOfARaisedRecordSize ReportOfARefusedProperty ReportOfAQuotaThatSnapshotsFill ReportOfAReusedSnapshotName ReportOfAPromotedClone "+
		"ReportOfALongProperty ReportOfABackupThatReadsTheStandby ReportOfAMountedStandby ReportOfATemporaryProperty ReportOfADiskWithLargeBlocks "+
		"MistakeOfAMountPointOnTheStandby MistakesOfACleanup"),

	long("local-v0", "test/sanity/local", "LocalConformanceV0"),
	// Only Debian 13 can expand a mounted local disk, and map the IDs of a dataset.
	long("local-v1", "test/sanity/local", "LocalSanityV1").on("trixie"),
	long("local-features", "test/e2e", "LocalVolumeCanBeIDMapped LocalVolumeKeepsItsFeatures").on("trixie"),
	goTests("local", "local SCENARIOS=PowerLoss|Access", "TestLocalPowerLoss",
		"TestLocalAccess/Upgrade", "TestLocalAccess/UnmarkedSync", "TestLocalAccess/Migration", "TestLocalAccess/Promotion").
		in(replicaTests + " test/system/outage").core("a local pod loses no synced write, and cannot write to a demoted copy"),
	whole("years", "years", "TestYears", "Upgrade Protect AddHost Migration Standby Promotion Backup Restore").
		in("test/system/years").on("trixie").core("an encrypted database outlasts an upgrade, and the loss of all machines and keys"),

	whole("join", "join", "TestJoin", "AddHost Migration Removal Standby Records LostCA").
		in(joinTests).core("a removed node cannot write, and saved keys replace a lost CA"),
	whole("switch", "switch", "TestSwitch", "Refusal List FirstHost OtherMachines End Upgrade Migration Records").in(joinTests),

	whole("router-hosts", "router HOSTS=TwoHosts", "TestRouterWithTwoHosts", "Sanity Trash MigrationAndPromotion").in(routerTests + " test/system/router/sanity"),
	whole("router-pair", "router HOSTS=APair", "TestRouterWithAPair", "PowerLoss PlannedMove Records Problems").in(routerTests).alone(),
	whole("router-tokens", "router HOSTS=Tokens", "TestRouterWithTokens", "PowerLoss Records").in(routerTests).alone(),

	backups("backup", "Files Disks Delete Trash Clones Rollback Drain Keys RecursiveSnapshots Thick FullPool Reconcile PrivateMounts Manual ScheduleAndRetention Mistakes").
		core("files and disks return from their backups, also after clones, rollbacks and the trash"),
	backups("backup-content", "Browse WritesDuringTheSnapshot MappedWrites LocalBackupSkipsAFileWithoutData LongPaths SmallHolesTakeNoSpace RebindOfADisk RebindWithAnInheritedKey ResticAlone RepeatedRestore Installations Upgrade Password").
		core("a backup equals its snapshot, and older or foreign data never wins"),
	backups("backup-versions", "CommandsOfOtherVersions CommandsWithoutADaemon"),
	backups("backup-local", "MappedWrites LocalBackupReadsAllFilesOnlyAfterAMappedWrite ReadCost").on("trixie"),
	backups("backup-faults", "KilledRestic KilledDaemon HungTarget FullTarget WrongPassword Damage AppendOnly PowerCuts").
		core("an interrupted or damaged backup never counts"),
	backups("backup-salvage", "Salvage FetchAfterALostDirectory UnreadableBlock ForcedReceive").
		core("damage loses only the data that it has hit, and is named"),
	backups("backup-room", "RoomForRestores RoomForCopies RoomForASlowBackup RoomOnAnEmptyPool").
		core("no restore, copy or backup fills a pool"),
	backups("backup-targets", "DoubtfulSetup ZoneWithoutFiles SlowUploadDelaysNoOtherVolume UnfinishedUploadOutlastsThePrune HostsShareARepository "+
		"ScheduleNamesTheSnapshotsThatHoldTheSpace ForgetMakesRoomInAFullTarget"),
	backups("backup-schedules", "ScheduleOfTrashAndClones ScheduleAtTheHeadroom Eviction Takeover").
		core("scheduled snapshots yield their space to running pods"),
	backups("backup-segments", "SegmentHistories SegmentAudit").
		on("trixie").core("an incremental backup of a disk equals its snapshot"),
	// On Debian 12, the history of an encrypted disk tests the fallback to images.
	backups("backup-segments-older", "SegmentHistories SegmentsByTheManual SegmentsFallBack SegmentsAfterAForcedReceive"),
	backups("backup-segments-features", "SegmentsWithFeatures").on("trixie"),
	backups("backup-postgres", "PostgresOnNFS PostgresOnExt4 ReplaceWithKills ReadingReplacedData AReadOfTheTrashYieldsToItsRemoval AdoptAnEncryptedCloneBelowALimit"),
	backups("backup-discard", "GrowAfterALostHost Discard").
		core("a discarded copy keeps its writes, and a restored volume gets the size of its claim"),
	whole("backup-hosts", "backup-hosts HOSTS=TwoHosts", "TestBackupsWithTwoHosts", "Router Standby Promotion Migration").
		in("test/system/backup").core("backups follow the promoted copy"),
	whole("backup-systemd", "backup-hosts HOSTS=Systemd", "TestBackupsWithSystemd", "Restore").in("test/system/backup"),

	// Only Debian 13 has NVMe's authentication, and a node that gives up a disk after a refused reconnect.
	goTests("nvme", "nvme SCENARIOS=Life|Sanity|Backup",
		"TestC40ClonesBesideTheirSource/nvme_xfs", "TestLifeOfAnNVMeVolume", "TestConformanceV0/nvme_block", "TestSanityV1", "TestLostHost").in("test/e2e test/backup").on("trixie"),
	whole("nvme-reboot", "nvme SCENARIOS=Reboot", "TestRebootWithNVMe", "Reboot PowerLoss Records").in(pathTests).on("trixie"),
	whole("nvme-migration", "nvme SCENARIOS=Migration", "TestMigrate", "ThereAndBack Records Promotion").in(replicaTests).on("trixie"),
	whole("nvme-failover", "nvme SCENARIOS=Failover", "TestFailoverWithSharedDisks", "PlannedMove PowerLoss UnsyncedWrite Records").in(failoverTests).alone(),
	whole("links", "nvme SCENARIOS=Links TARN_CUTS=2", "TestLinks", "EachLink LatePath Expansion BothLinks Move Records NoPath").
		in(pathTests).on("trixie").core("iSCSI and NVMe disks lose no write with their links"),
	long("nvme-paths", "pkg/datapath/attach/nvme", "GuestALatePathTakesOverACutLink GuestIOWaitsForTheOutageAndTheDiskSurvivesIt GuestASeveredDiskIsReplacedOnlyAfterItsUnmount "+
		"GuestChurnConfusesNoDisks GuestATenantsLogicalVolumeEndsWithItsDisk GuestTheSpareOutlastsAMissingNamespace GuestCallsRightAfterACutAreShort "+
		"GuestKeysAreUsedOrRefused").on("trixie"),
	long("nvme-keys", "pkg/datapath/export/nvmet", "GuestAuthentication").on("trixie"),
	long("iscsi-paths", "pkg/datapath/attach/iscsi", "GuestSessionOutlastsRefusals GuestSessionFollowsUnderMultipath GuestPathsOutlastEachLink GuestPathsGrowRightAfterAnOutage "+
		"GuestPathsWaitForTheOutage GuestPathsFollowTheirPool GuestPathsStayReadOnlyAndLeaveOtherDisks GuestPathsNameTheBlacklist GuestCallsRightAfterACutAreShort GuestAnOldMapWouldReachTheNextSession"),
	whole("multipath-migration", "multipath SCENARIOS=Migration", "TestMultipathInAMigration", "There BackOnOneLink Records").in(pathTests),
	whole("multipath-failover", "multipath SCENARIOS=Failover", "TestMultipathInAFailover", "PlannedMove PowerLoss Records").in(pathTests).alone(),

	cluster("k8s").in("test/manifests/chart").core("claims keep their data through snapshots, upgrades and a dead node"),
	cluster("k8s-rebind").core("a rebuilt cluster gets its data back"),
	cluster("k8s-local").core("a local volume never has two writers, even with a frozen kubelet"),
	cluster("k8s-node-loss").in("cmd/kubectl-tarn"),
	cluster("k8s-move"),
	cluster("k8s-router").in("cmd/kubectl-tarn"),
	cluster("k8s-defaults").in("cmd/kubectl-tarn"),
	cluster("k8s-upgrade").in("cmd/kubectl-tarn"),
	cluster("k8s-join").in("cmd/kubectl-tarn"),
	cluster("k8s-backup"),
	cluster("k8s-plugin").in("cmd/kubectl-tarn"),
	cluster("k8s-manual").only("QuickStart").in("cmd/kubectl-tarn"),
	cluster("k8s-manual").only("GettingStarted").in("cmd/kubectl-tarn"),
	cluster("k8s-manual").only("SingleMachine").in("cmd/kubectl-tarn"),
	// The plugin misses the heartbeats of a starved guest.
	cluster("k8s-import").only("Moves").in("cmd/kubectl-tarn").byHand().alone(),
	cluster("k8s-import").only("Kills").in("cmd/kubectl-tarn").byHand().alone(),
	cluster("k8s-nvme"),
	goTests("node-loss", "node-loss", "TestWorkloads", "TestSteps", "TestAllNodes", "TestOwners", "TestTime", "TestScale").in("test/nodeloss").needing("k8s-programs").alone(),
	whole("owners", "owners", "TestOwners", "Import Interruption UndoWithoutEdits Replace Restore Adoption ForceAfterUndo Quota Move Discard").
		in("test/owners test/flux").needing("k8s-programs"),

	long("volumes", "test/e2e", "BackupOfAllVolumes EncryptedSnapshotsAndClones EncryptedVolumesWithAMisbehavingKMS RollbackOfRekeyedVolumesWithoutDaemon "+
		"RollbackIsFinishedAfterACrash RollbackRefusesUsersOnTheHost RollbackWithoutSpace TopFollowsEncryptedVolumesThroughTheTrash TopFollowsReusedIDs"),
	long("cases", "test/cases", "EmptyNVMeVolumesAreCheapAndHaveNoStripes TheManualsFilterLetsLVMUseARawNVMeVolume OnlyDisksCanMapUserIDs OnePoolOfTwoFails"),
	// Only Debian 13's OpenZFS replaces a device that is open.
	long("devices", "test/cases", "APublishWaitsForTheFinalDevice ABackupWaitsForTheFinalDevice ARestoredVolmodeOutdatesTheDevice").on("trixie"),
	long("nfs-groups", "pkg/cli/setup", "GuestMountedClientGetsItsGroupsAfterTheFix"),
	long("power-losses", "test/faults/steps", "PowerLossAtEachStep"),
	whole("faults", "faults-sample", "TestEachStepInGuest", "nfs iscsi-ext4 iscsi-block iscsi-secrets nfs-encrypted iscsi-encrypted").in("test/faults/steps"),
}

const (
	failoverTests = "test/system/failover"
	joinTests     = "test/system/join"
	pathTests     = "test/system/paths"
	replicaTests  = "test/system/replica"
	routerTests   = "test/system/router"
)

// These run on both Debian 12 and 13, whose kernels treat a refused session differently.
const (
	comebackTests = "AnEndedPublicationCannotWrite ISCSI NVMe NFS TwoPaths TheHostsStatementFailsWaitingIO AMissingExportFailsNoIO " +
		"ACopyOnTheServerEndsWithItsPublication TheLocksOfSeveralLostVolumesAreReleased ANodeRecoversAfterARestartOfIscsid " +
		"Upgrade AnOlderNodeWaitsForItsUpgrade"
	lostNodeScenarios = "ISCSI NVMe NFS SharedISCSI SharedNVMe SharedNFS"
)
