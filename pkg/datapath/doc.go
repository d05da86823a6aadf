// Package datapath groups the ways by which a pod reaches a volume: NFS, iSCSI, NVMe and local access.
// The kernel carries the data. These packages only configure it.
//
//   - export is the storage host's side, with one exporter for each protocol.
//   - attach is the node's side, with one attacher for each protocol and one for local access.
//   - local is what both sides share for local access, where a pod on the storage host needs no protocol.
//
// A new protocol gets one package in export, and one in attach. Which node may use a volume is decided in pkg/controller.
package datapath
