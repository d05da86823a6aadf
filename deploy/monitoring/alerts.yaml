# Prometheus alert rules. See docs/troubleshooting.md for remedies. The status page at http://HOST:PORT/ lists the
# affected volumes. The metrics that a router exports for its hosts have the label storage_host.
groups:
  - name: tarn
    rules:
      - alert: TarnDown
        # A dead process has no metrics, so the other alerts are silent.
        expr: last_over_time(tarn_pool_usable{storage_host=""}[6h]) unless on (job, instance) tarn_build_info
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Tarn on {{ $labels.instance }}, which served pool {{ $labels.pool }}, is down or unreachable
          description: Volumes cannot be created, attached or deleted. Check the host, and the controller's pod or tarn.service.
      - alert: TarnRoutersDown
        expr: count by (job) (last_over_time(tarn_router_host_up[6h])) unless on (job) tarn_router_host_up
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: All routers of job {{ $labels.job }} are down or unreachable
          description: Volumes cannot be created, attached or deleted, and the storage hosts raise no alerts. Check the routers' pods.
      - alert: TarnHostNotAnswering
        # One router is enough, because any router can lead a sidecar.
        expr: min by (job, storage_host) (tarn_router_host_up) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Storage host {{ $labels.storage_host }} does not answer a router
          description: Calls for its pools fail, unless they have moved to another host. Run `tarn check` in each router's pod.
      - alert: TarnPlacementUnbound
        expr: max by (job, pool) (tarn_router_unbound_placements) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} volumes were placed in pool {{ $labels.pool }} but have no PersistentVolume'
          description: A claim still waits, or a volume was retained or has leaked. Run `tarn check` in a router's pod for the names.
      - alert: TarnNotReady
        expr: tarn_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Tarn on {{ or $labels.storage_host $labels.instance }} is not ready
          description: Tarn cannot serve any volume. See /readyz and the log for the cause.
      - alert: TarnHangs
        expr: tarn_healthy == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A background loop of Tarn on {{ or $labels.storage_host $labels.instance }} is stuck
          description: The loop is blocked in the kernel. /healthz names the loop. Check `dmesg` for the cause.
      - alert: TarnPoolUnusable
        expr: tarn_pool_usable == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} cannot be used
          description: The pool is suspended, locked, not imported or owned by another driver. Run `tarn check` for details.
      - alert: TarnDataDamaged
        expr: tarn_problems{reason="DataDamaged"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: ZFS has found permanent errors in a pool on {{ or $labels.storage_host $labels.instance }}
          description: Some data could not be read. `tarn status` names the volumes and the remedy. Act before the last good backup expires.
      - alert: TarnDataAtRisk
        expr: tarn_problems{reason="DataAtRisk"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A setting on {{ or $labels.storage_host $labels.instance }} can lose the data of volumes
          description: A repository is inside the pool that it protects, the parent has sync=disabled, or shared disks lack multihost. `tarn status` names the setting and the remedy.
      - alert: TarnPoolUnlisted
        expr: tarn_pool_listed == 0 and tarn_pool_usable == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} responds but cannot be listed
          description: The pool's disks are slow or busy. Its exports are not being reconciled, and its volume metrics are stale.
      - alert: TarnPoolNearlyFull
        expr: tarn_pool_available_bytes / (tarn_pool_used_bytes + tarn_pool_available_bytes) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} is more than 90 % full
          description: Writes to thin volumes fail when the pool is full. `tarn orphans` shows the space held by deleted volumes and foreign snapshots.
      - alert: TarnPoolFillingUp
        # The first two conditions compare the lowest free space of three days, so a single large volume or a daily cycle
        # does not count. The last one catches fast growth. A pool that was never usable reports 0 bytes.
        expr: |
          (
            tarn_pool_available_bytes < 4 * (min_over_time((tarn_pool_available_bytes > 0)[1d:5m] offset 1d) - min_over_time((tarn_pool_available_bytes > 0)[1d:5m]))
            and
            tarn_pool_available_bytes < 4 * (min_over_time((tarn_pool_available_bytes > 0)[1d:5m] offset 2d) - min_over_time((tarn_pool_available_bytes > 0)[1d:5m] offset 1d))
            or
            tarn_pool_available_bytes and predict_linear(tarn_pool_available_bytes[1h], 86400) < 0
          ) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} will be full within four days
          description: '{{ $value | humanize1024 }}B are free. `tarn top --sort written` shows who writes, and `tarn volumes --sort used` shows the largest volumes.'
      - alert: TarnTrashEvicted
        expr: increase(tarn_trash_evictions_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} has too little space to keep deleted volumes
          description: Tarn destroyed deleted volumes early, and the log names them. Add space or shorten keepDeleted.
      - alert: TarnExportMissing
        expr: tarn_exports_wanted - tarn_exports_seen > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} published {{ $labels.protocol }} volumes of pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} have missing exports'
          description: Tarn could not restore the exports. See the status page and the log for the volumes and the cause.
      - alert: TarnExportUnwanted
        expr: tarn_exports_unwanted > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} {{ $labels.protocol }} exports on {{ or $labels.storage_host $labels.instance }} belong to no volume'
          description: Tarn could not remove the exports. Run `tarn orphans` to list them, and see the log for the cause.
      - alert: TarnBlockCloningUnsafe
        expr: tarn_problems{reason="BlockCloningUnsafe"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: OpenZFS on {{ or $labels.storage_host $labels.instance }} can return wrong data for copied files
          description: Upgrade OpenZFS, or turn block cloning off. Run `tarn check` on that host for the steps.
      - alert: TarnVolumeInaccessible
        expr: sum by (instance, storage_host, pool, reason) (tarn_volume_conditions{severity="INACCESSIBLE"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} volumes of pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} are not accessible ({{ $labels.reason }})'
          description: Run `tarn volumes` to list the volumes and suggested fixes.
      - alert: TarnVolumeDegraded
        expr: sum by (instance, storage_host, pool, reason) (tarn_volume_conditions{severity="DEGRADED", reason!="WrappedKeyUnusable"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} volumes of pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} are degraded ({{ $labels.reason }})'
          description: Run `tarn volumes` to list the volumes and suggested fixes.
      - alert: TarnReconcileLate
        expr: time() - tarn_reconcile_end_timestamp_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No reconcile has finished on {{ or $labels.storage_host $labels.instance }} for 15 minutes
          description: The volume metrics are stale. Raise this alert's threshold if reconcileInterval is long.
      - alert: TarnKMSUnhealthy
        expr: tarn_kms_healthy == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: KMS {{ $labels.kms }} on {{ or $labels.storage_host $labels.instance }} is unhealthy
          description: Tarn cannot create or unlock volumes with this KMS, so do not reboot the host. Run `tarn keys status` for the cause.
      - alert: TarnRelockPostponed
        expr: tarn_problems{reason="RelockPostponed"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Unused volumes with relock are still unlocked on {{ or $labels.storage_host $labels.instance }}
          description: Their KMS is unavailable, so do not reboot the host. Run `tarn keys status` for the cause. Tarn locks the volumes when the KMS returns.
      - alert: TarnTrashKeyUnusable
        expr: tarn_problems{reason="TrashKeyUnusable"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Volumes in the trash on {{ or $labels.storage_host $labels.instance }} could not be unlocked after a reboot
          description: Do not reboot the host if you still need them. Run `tarn keys status`, then restore the KMS key or rescue each volume with `tarn keys rekey`.
      - alert: TarnParentOpen
        expr: tarn_problems{reason="ParentOpen"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The users of {{ or $labels.storage_host $labels.instance }} can enter its volumes
          description: Tarn cannot close the directory of a pool's parent. Run `tarn status` there for the cause.
      - alert: TarnLocalVolumeNearlyFull
        expr: tarn_problems{reason="LocalVolumeNearlyFull"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Datasets of local pods on {{ or $labels.storage_host $labels.instance }} are nearly full
          description: A full one drops writes through mmap without an error. Run `tarn check` there for the volumes, and expand their claims.
      - alert: TarnLocalWritesUnsaved
        expr: tarn_problems{reason="LocalWritesUnsaved"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Full volumes on {{ or $labels.storage_host $labels.instance }} could not save the writes of local pods
          description: Give them space before that host restarts. Run `tarn check` there for the volumes.
      - alert: TarnVolumesLocked
        expr: tarn_locked_volumes{published="true"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} published volumes of pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} are locked'
          description: Nodes cannot use these volumes until their KMS unwraps their keys. Run `tarn keys verify` for the cause.
      - alert: TarnKeysAtRisk
        expr: sum by (instance, storage_host, pool) (tarn_volume_conditions{severity="DEGRADED", reason="WrappedKeyUnusable"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} volumes of pool {{ $labels.pool }} on {{ or $labels.storage_host $labels.instance }} could not be unlocked after a reboot'
          description: Do not reboot the host. Run `tarn keys status`, then restore the KMS key or rescue each volume with `tarn keys rekey`.
      - alert: TarnRepairs
        expr: increase(tarn_reconcile_repairs_total[1h]) > 0 and on (job, instance, storage_host) tarn_reconcile_rounds_total > 60
        labels: {severity: warning}
        annotations:
          summary: Tarn repaired exports on {{ or $labels.storage_host $labels.instance }} ({{ $labels.kind }})
          description: Something else changed the kernel's exports, such as `exportfs -r`, an NFS server restart or targetcli. See the log for the time.
      - alert: TarnOperationOverdue
        expr: tarn_operations_overdue > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} operations of the {{ $labels.service }} service on {{ or $labels.storage_host $labels.instance }} are stuck'
          description: Stuck operations keep their volumes locked, and eight of them block a pool or server. The status page lists them and their commands.
      - alert: TarnChildHangs
        expr: tarn_child_oldest_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: '`{{ $labels.tool }} {{ $labels.verb }}`, which Tarn started on {{ or $labels.storage_host $labels.instance }}, has been running for over an hour'
          description: The command is stuck unless it is copying a large volume. The status page shows its command line.
      - alert: TarnInternalErrors
        expr: sum by (instance, method) (increase(tarn_rpcs_total{code=~"Internal|Unknown"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.method }} fails on {{ $labels.instance }} with an unexpected error'
          description: See the log for the failed command and its output.
      - alert: TarnSessionsLost
        expr: tarn_node_sessions{state="lost"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} disk sessions of node {{ $labels.instance }} are down'
          description: I/O on the affected volumes hangs until the storage host is reachable. Check the network, and for iSCSI `iscsiadm -m session -P 1`.
      - alert: TarnFilesystemFailed
        expr: tarn_problems{reason="FilesystemFailed"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Filesystems on node {{ $labels.instance }} have shut down or become read-only
          description: Their pods cannot write. `tarn status` on that node names the volumes. Remove the cause, then stop the workload and start it again.
      - alert: TarnFilesystemErrors
        expr: tarn_problems{reason="FilesystemErrors"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Filesystems on node {{ $labels.instance }} have recorded errors
          description: Run `tarn status` on that node for the volumes. Stop the workload and start it again, which checks the filesystem.
      - alert: TarnPathsMissing
        expr: tarn_problems{reason="PathsMissing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Disks of node {{ $labels.instance }} lack a path
          description: The loss of another link can stop them. Run `tarn check` on that node for the address and the volumes.
      - alert: TarnNodeAddressChanged
        expr: tarn_problems{reason="NodeAddressChanged"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The volumes of node {{ $labels.instance }} are exported to its former address
          description: Restart Tarn on that node, and then drain the node or stop its pods once.
      - alert: TarnPodsNotIsolated
        expr: tarn_problems{reason=~"IsolationFailed|IsolationBypassed"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Pods may be able to reach all NFS volumes of node {{ $labels.instance }} ({{ $labels.reason }})
          description: Run `tarn check` on that node for the cause and the remedy.
      - alert: TarnIsolationHasExceptions
        expr: count(tarn_problems{reason="IsolationHasExceptions"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: isolation.allow opens all NFS volumes of {{ $value }} nodes to some addresses
          description: Remove the exceptions, or silence this alert if only trusted pods can have these addresses.
      - alert: TarnPoolClaimedTwice
        expr: max by (pool) (tarn_node_pool_location{status="conflict"} or tarn_router_pool_location{status="conflict"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Several storage hosts claim pool {{ $labels.pool }}
          description: Two hosts that write to the same disks destroy the pool. Find the hosts with `tarn directory`, and stop the wrong one. Nodes keep their last addresses.
      - alert: TarnPoolNotServed
        expr: max by (pool) (tarn_node_pool_location{status="nowhere"} or tarn_router_pool_location{status="nowhere"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No storage host serves pool {{ $labels.pool }}
          description: I/O waits, and iSCSI volumes fail after directory.iscsiOutage. With high availability, see `tarn ha status` and never import the pool yourself. Otherwise import it on a storage host.
      - alert: TarnPoolNotRedundant
        expr: tarn_ha_current_copies < 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.storage_host $labels.instance }} knows of fewer than two current copies of pool {{ $labels.zpool }}'
          description: The pool cannot fail over. Run `tarn ha status`, and do not stop the active host.
      - alert: TarnVolatileWriteCache
        expr: tarn_ha_volatile_caches > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A power loss of {{ or $labels.storage_host $labels.instance }} can lose acknowledged writes of pool {{ $labels.zpool }}
          description: Run `tarn ha setup` there to turn the disks' write caches off. Set `protectedCache` if they survive a power loss.
      - alert: TarnCopyDamaged
        expr: tarn_ha_damaged == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A copy of pool {{ $labels.zpool }} is damaged
          description: Run `tarn ha verify` on the active host, and follow its steps.
      - alert: TarnCopiesNotVerified
        expr: time() - tarn_ha_verified_timestamp_seconds > 35 * 86400
        for: 3d
        labels: {severity: warning}
        annotations:
          summary: The copies of pool {{ $labels.zpool }} have missed their monthly verification
          description: See `journalctl -u tarn-ha-verify` on the active host, and run `tarn ha verify` there.
      - alert: TarnStandbyStale
        expr: time() - tarn_replication_synced_timestamp_seconds > 2 * tarn_replication_interval_seconds + 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The standby of pool {{ $labels.pool }} has missed its rounds
          description: A promotion would lose more writes than planned. `tarn pool status` shows the cause.
      - alert: TarnStandbyNeedsAttention
        expr: tarn_replication_concerns > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The copies of pool {{ $labels.pool }} need an administrator
          description: A standby is missing, damaged or in conflict, or has the only copy of a volume. `tarn pool status` names the remedy.
      - alert: TarnStandbyHoldsSpace
        expr: tarn_replication_held_bytes > on (instance, storage_host, pool) tarn_pool_available_bytes / 4
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The snapshots for other hosts are filling pool {{ $labels.pool }}
          description: Update the copy on the other host, or free the space with `tarn pool forget`.
      - alert: TarnPoolNotReported
        # The second metric exists only for pools that the node uses.
        expr: max by (instance, pool) (tarn_node_pool_location{status="unknown"}) > 0 and on (instance, pool) tarn_node_volumes_direct
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: No directory tells node {{ $labels.instance }} where pool {{ $labels.pool }} is
          description: Volumes keep their last addresses, but would not follow a move. See the node's log for the cause.
      - alert: TarnSweepFails
        expr: increase(tarn_sweep_failures_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} cannot check for orphaned iSCSI sessions
          description: See the log for the cause, for example an unreadable stage record.
      - alert: TarnCSIDriverDiffers
        expr: tarn_csidriver_differs > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: CSIDriver field {{ $labels.field }} does not match the configuration of Tarn on {{ $labels.instance }}
          description: The log shows the actual and required values (see docs/development/csidriver.md). To change an immutable field, delete and recreate the object. Mounts are not affected.
      - alert: TarnWitnessLost
        expr: tarn_problems{reason=~"WitnessLost|WitnessVoteMissing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The pair with {{ or $labels.storage_host $labels.instance }} lacks the vote of its witness
          description: The loss of one host would stop the pool. Run `tarn ha status`, and stop neither host.
      - alert: TarnFailoverBlocked
        expr: tarn_problems{reason=~"FailoverBlocked|FailoverUnknown|StandbyUnfit|FencingBroken"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The pool of {{ or $labels.storage_host $labels.instance }} cannot fail over ({{ $labels.reason }})
          description: Run `tarn ha status`, and do not stop the active host.
      - alert: TarnFailoverStuck
        expr: tarn_problems{reason=~"NoActiveHost|PoolWaits"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The highly available pool cannot be served by {{ or $labels.storage_host $labels.instance }} ({{ $labels.reason }})
          description: Run `tarn ha status`, and never import the pool yourself.
      - alert: TarnPoolAtRisk
        expr: tarn_problems{reason=~"PoolAtRisk|ActiveHostUnfit|FencingDisabled"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The highly available pool of {{ or $labels.storage_host $labels.instance }} is at risk ({{ $labels.reason }})
          description: Run `tarn ha status` for the cause and the remedy.
      - alert: TarnReplicationFails
        expr: tarn_problems{reason="ReplicationFailed"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A round or a handover keeps failing on {{ or $labels.storage_host $labels.instance }}
          description: Run `tarn pool status` on both hosts.
      - alert: TarnStandbyNotRunning
        expr: tarn_problems{reason="StandbyNotRunning"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The standby that is configured on {{ or $labels.storage_host $labels.instance }} gets no rounds
          description: A promotion would lose more writes than planned, or find no copy. Run `tarn check` there.
      - alert: TarnCertificateExpiring
        expr: tarn_problems{reason="CertificateExpiring"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ or $labels.storage_host $labels.instance }} expires within 90 days
          description: It should have renewed itself. Check the clock and `tarn machines list`.
      - alert: TarnCertificateExpired
        expr: tarn_problems{reason="CertificateExpired"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The certificate of {{ or $labels.storage_host $labels.instance }} has expired
          description: Replication and routers fail, and nodes cannot follow a pool. Check the clock and `tarn machines list`.
      - alert: TarnCertificateMissing
        expr: tarn_problems{reason="CertificateMissing"} > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No certificate has reached {{ or $labels.storage_host $labels.instance }}
          description: The pod cannot reach a router's key service, or its machine was removed. Read its log.
      - alert: TarnMachineOutdated
        expr: tarn_problems{reason="MachineOutdated"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A storage host gets no updates from {{ or $labels.storage_host $labels.instance }}
          description: It misses removals, renewals or settings. Run `tarn machines list`.
      - alert: TarnMachineCutOff
        expr: tarn_problems{reason="MachineCutOff"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No storage host updates {{ $labels.instance }}
          description: The hosts are down, have new addresses or refuse this machine. Run `tarn check` there for the remedy.
      - alert: TarnKeysNotSaved
        expr: tarn_problems{reason="KeysNotSaved"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Keys on {{ or $labels.storage_host $labels.instance }} are not saved
          description: A recovery would lack these keys. `tarn check` names them. Run `tarn keys save` or `tarn keys export`.
      - alert: TarnCHAPKeysUnusable
        expr: tarn_problems{reason=~"MasterKeyMissing|MasterKeyRefused|MasterKeyDiffers|KeyServiceUnavailable"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The CHAP keys of {{ or $labels.storage_host $labels.instance }} are unusable ({{ $labels.reason }})
          description: Nodes may be unable to attach iSCSI volumes. Run `tarn check` there.
      - alert: TarnStorageImpaired
        expr: tarn_problems{reason=~"PoolDegraded|LastCheckFailed|ReconcileFailed"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A pool, server or export of {{ or $labels.storage_host $labels.instance }} is impaired ({{ $labels.reason }})
          description: Run `tarn check` there.
      - alert: TarnDatasetMissing
        expr: tarn_problems{reason="DatasetMissing"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Published volumes have lost their datasets on {{ or $labels.storage_host $labels.instance }}
          description: Restore the datasets, or delete their claims and restart Tarn. The status page names the first.
      - alert: TarnVolumeLost
        expr: max by (job) (tarn_problems{reason="VolumeLost"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Bound claims have no volume in their pool (job {{ $labels.job }})
          description: Their pods cannot start. `tarn status` names the claims. Restore the volumes, or delete the claims.
      - alert: TarnClaimOnLostNode
        expr: max by (job) (tarn_problems{reason="ClaimOnLostNode"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Claims wait on a lost node (job {{ $labels.job }})
          description: Their pods cannot move by themselves. `tarn status` names each claim, the cause and the remedy.
      - alert: TarnSnapshotLost
        expr: max by (job) (tarn_problems{reason="SnapshotLost"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: VolumeSnapshots have no snapshot in their pool (job {{ $labels.job }})
          description: They cannot be restored. `tarn status` names them. Look in `zpool history` for a tool that prunes or promotes.
      - alert: TarnScheduleFailed
        expr: tarn_problems{reason="ScheduleFailed"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Scheduled snapshots keep failing on {{ or $labels.storage_host $labels.instance }}
          description: Run `tarn check` there for the cause, which is usually a nearly full pool.
      - alert: TarnBackupOverdue
        expr: tarn_problems{reason="BackupOverdue"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Volumes on {{ or $labels.storage_host $labels.instance }} have no current backup
          description: Find them with `tarn volumes`, and run `tarn backup run` there to see the cause.
      - alert: TarnBackupFailed
        expr: tarn_problems{reason="BackupFailed"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Backups keep failing on {{ or $labels.storage_host $labels.instance }}
          description: Run `tarn check` there for the cause.
      - alert: TarnBackupRetentionFailed
        expr: tarn_problems{reason="BackupRetentionFailed"} > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Old backups of {{ or $labels.storage_host $labels.instance }} are not removed
          description: The target keeps growing. Run `tarn check` there for the cause.
      - alert: TarnBackupIncomplete
        expr: tarn_problems{reason="BackupIncomplete"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Backups on {{ or $labels.storage_host $labels.instance }} lack files
          description: Run `tarn check` there for the names of the files.
      - alert: TarnDiskUnreadable
        expr: tarn_problems{reason="DiskUnreadable"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Disks on {{ or $labels.storage_host $labels.instance }} have unreadable blocks
          description: A backup could not read them. Run `tarn check` there for the volumes and the ranges.
      - alert: TarnBackupAhead
        expr: tarn_problems{reason="BackupAhead"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Volumes on {{ or $labels.storage_host $labels.instance }} may be older than their backups
          description: A standby was promoted. Run `tarn check` there for the volumes and their backups.
      - alert: TarnRestoreIncomplete
        expr: tarn_problems{reason="RestoreIncomplete"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Restored volumes on {{ or $labels.storage_host $labels.instance }} lack files
          description: Run `tarn check` there for the names of the files.
      - alert: TarnRepositoryChanged
        expr: tarn_problems{reason="RepositoryChanged"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A backup target of {{ or $labels.storage_host $labels.instance }} has another repository than the restored keys name
          description: New claims with rebind wait. Correct the target's address, or run `tarn backup init --accept`.
      - alert: TarnBackupDamaged
        expr: tarn_problems{reason="BackupDamaged"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A backup target of {{ or $labels.storage_host $labels.instance }} is damaged
          description: Some backups may not restore. Check the target's storage, then run `tarn backup run` and `tarn backup verify`.
