package agent

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

const (
	// trackerTimeout limits the wait for nfsdcld, so that systemd's timeout of 90 seconds is not reached.
	trackerTimeout = time.Minute
	serverAttempts = 3
)

// StartNFSThreads replaces the start command of nfs-server.service. The server's scope is the host
// name of the calling thread (nfsd_svc in fs/nfsd/nfssvc.c).
//
// nfsdcld forks before it has opened its database. The kernel waits only a second for it, and then
// silently uses a local database (cld_running in fs/nfsd/nfs4recover.c). All locks would then be lost.
// If that keeps happening, the server runs anyway, because lost locks are better than no volumes.
func (a Agent) StartNFSThreads(ctx context.Context) error {
	// nfsdcld watches for the kernel's pipe once it is ready.
	err := ocf.Await(ctx, trackerTimeout, func(context.Context) error { return a.checkTracker("anon_inode:inotify") })
	for attempt := 1; ; attempt++ {
		if err := a.do(ctx, "rpc.nfsd"); err != nil {
			return err
		}
		isReady := err == nil
		if isReady && a.checkTracker("/nfsd/cld") == nil {
			return nil
		}
		if !isReady || attempt == serverAttempts {
			a.Log("warning: the NFS server does not use nfsdcld, so locks do not survive a move")
			return nil
		}
		if err := a.do(ctx, "rpc.nfsd", "0"); err != nil {
			return err
		}
	}
}

// checkTracker returns nil if nfsdcld has opened a file whose name ends with the suffix.
func (a Agent) checkTracker(suffix string) error {
	proc, err := fs.Sub(a.Root, "proc")
	if err != nil {
		return err
	}
	pids, err := procs.List(proc)
	if err != nil {
		return err
	}
	for _, pid := range pids {
		dir := "proc/" + strconv.Itoa(pid)
		if text, err := fs.ReadFile(a.Root, dir+"/comm"); err != nil || string(text) != "nfsdcld\n" { // a process can exit at any time
			continue
		}
		files, err := fs.Glob(a.Root, dir+"/fd/*")
		if err != nil || slices.ContainsFunc(files, func(file string) bool {
			target, err := fs.ReadLink(a.Root, file)
			return err == nil && strings.HasSuffix(target, suffix)
		}) {
			return err
		}
	}
	return errors.New("nfsdcld is not ready")
}
