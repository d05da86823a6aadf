// Package diagnose groups the code that looks at a host to find out what is wrong. Nothing in it repairs anything.
//
//   - check is `tarn check`, which tests whether a host can serve and mount volumes.
//   - bugreport collects the archive of `tarn report`.
//   - damage finds the volumes in which ZFS has recorded errors.
//   - risk finds the settings of a host that endanger its volumes.
//   - lost finds the claims and snapshots that the cluster has, but no pool.
//
// These packages gather facts. The rules that turn a running daemon's facts into problems are in pkg/status.
package diagnose
