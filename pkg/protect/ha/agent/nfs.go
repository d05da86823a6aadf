package agent

import (
	"context"
	"fmt"
	"io/fs"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// A client can reclaim its locks if the new server has the same scope, has a record of the client,
// and has just started (RFC 8881, section 8.4.2.1). The server therefore runs only on the active host.
// Its units have drop-ins that set the scope, and that keep nfsdcld's database in the pool.

// startNFS mounts the server's state and starts the server.
func (a Agent) startNFS(ctx context.Context) error {
	if !a.NFSLocks {
		return nil
	}
	mounts, err := fs.ReadFile(a.Root, "proc/self/mounts")
	if err != nil {
		return err
	}
	if dataset := a.Pool + "/tarn-nfs"; !strings.Contains(string(mounts), dataset+" "+ha.NFSStateDir+" ") {
		// The server admits no new client unless it can write a record, so a full pool must leave room.
		// SQLite commits a record by unlinking its journal, and does not sync that step (PRAGMA synchronous).
		// Without sync=always, a power loss would drop the newest client and its locks.
		err := a.do(ctx, "zfs", "create", "-o", "mountpoint="+ha.NFSStateDir, "-o", "reservation=32M", "-o", "sync=always", "-o", "sharenfs=off", dataset)
		if err != nil && strings.Contains(err.Error(), "already exists") {
			err = a.mountState(ctx, dataset)
		}
		if err != nil {
			return fmt.Errorf("cannot mount %s at %s: %w", dataset, ha.NFSStateDir, err)
		}
	}
	if err := a.do(ctx, "systemctl", "start", "nfs-server.service"); err != nil {
		return err
	}
	a.Log("started the NFS server")
	return nil
}

// mountState mounts the dataset after the import has failed to, and restores its properties if necessary.
func (a Agent) mountState(ctx context.Context, dataset string) error {
	a.warn(a.do(ctx, "zfs", "set", "canmount=on", "mountpoint="+ha.NFSStateDir, dataset))
	if err := a.do(ctx, "zfs", "mount", "-O", dataset); err != nil && !strings.Contains(err.Error(), "already mounted") {
		return err
	}
	return nil
}

// stopNFS must precede the drain, which expires the clients of a running server and so erases their
// records. Clients wait while the server is down.
func (a Agent) stopNFS(ctx context.Context) error {
	if !a.NFSLocks {
		return nil
	}
	for _, unit := range []string{"nfs-server.service", "nfsdcld.service"} {
		// During a shutdown, these units wait for Tarn, which waits for Pacemaker and so for this action.
		if err := a.do(ctx, "systemctl", "stop", "--job-mode=ignore-dependencies", unit); err != nil {
			return err
		}
	}
	return nil
}
