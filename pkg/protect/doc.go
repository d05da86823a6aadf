// Package protect groups the features that bring data back after a loss. Each is optional, and builds on the controller.
//
//   - backup copies volumes to a restic repository, and restores them.
//   - browse lists and fetches single files of a snapshot or a backup.
//   - rebind gives a recreated claim its earlier data.
//   - lineage decides which of a claim's volumes has its last data, for both a restore and a rebind.
//   - replica keeps a standby of a pool on another host with `zfs send`, and migrates and promotes it.
//   - ha fails a pool over to a second host, with Pacemaker and DRBD.
//
// Snapshots and the trash stay within one pool, so they belong in pkg/controller.
package protect
