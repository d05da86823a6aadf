// Package fleet groups the code that makes several machines one installation. A single host needs none of it.
//
//   - router is the CSI controller of several storage hosts. It chooses the pool of a new volume, and forwards each call.
//   - machines lets a machine join, and issues, renews and revokes its certificate.
//   - link is the connection between two machines: gRPC over mutual TLS.
//
// Copying a pool to another host belongs in pkg/protect, and telling nodes where a pool is belongs in pkg/directory.
package fleet
