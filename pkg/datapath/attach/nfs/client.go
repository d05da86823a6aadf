package nfs

import "github.com/tarn-csi/tarn/pkg/base/run"

// WithOwnClient calls f on a thread that has the given host name. Child processes inherit the
// name, so their mounts use an NFS client of their own.
//
// Linux merges two NFS 4.1 clients if a server gives them the same client ID, and keeps only
// the first client's server address (nfs41_walk_client_list). The server chooses the ID based
// on the client's owner string. The kernel builds that string once, from the host name of the
// mounting process (nfs4_init_uniform_client_string).
func WithOwnClient(hostName string, f func() error) error { return run.WithHostName(hostName, f) }
