package nfsd

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// copyTimeout is shorter than the orchestrator's timeout, so that the user sees why the call waits.
const copyTimeout = 10 * time.Second

// copyThread matches the file "status" of a kernel thread that runs a COPY of NFS 4.2 (nfsd4_copy in fs/nfsd/nfs4proc.c).
// Only kernel threads have the parent 2. Unlike "stat", that file never waits for its process.
var copyThread = regexp.MustCompile(`(?s)^Name:\tcopy thread\n.*\nPPid:\t2\n`)

var _ export.Copier = (*Exporter)(nil)

// AwaitCopies implements export.Copier. The kernel does not say whose copy a thread runs, so AwaitCopies waits for all
// present threads if the node has a file of the volume open. Expiring the node's client would stop its copies. But that would
// drop its locks on other volumes, and Linux 6.1 would leak the files of the copy, which keeps the volume busy until a reboot.
func (e *Exporter) AwaitCopies(ctx context.Context, v export.Volume, addresses []netip.Addr) error {
	r := &Releaser{e.caches}
	if hasFiles, err := r.hasOpenFiles(v.Source, addresses); err != nil || !hasFiles {
		return err
	}
	threads, err := procs.List(os.DirFS(r.proc))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for range (retry.Backoff{First: 20 * time.Millisecond, Max: time.Second}).Attempts(ctx) {
		if threads = slices.DeleteFunc(threads, r.runsNoCopy); len(threads) == 0 {
			return nil
		}
	}
	return fault.New(fault.Unavailable, "the NFS server is still copying a file, possibly for this node, and could overwrite newer data: retry, because the copy ends by itself")
}

func (r *Releaser) runsNoCopy(pid int) bool {
	text, _ := os.ReadFile(filepath.Join(r.proc, strconv.Itoa(pid), "status")) // the process has ended
	return !copyThread.Match(text)
}

// hasOpenFiles reports whether an NFSv4 client at one of the addresses has state on the filesystem at dir.
func (r *Releaser) hasOpenFiles(dir string, addresses []netip.Addr) (found bool, err error) {
	clients, err := r.clientsAt(addresses)
	if err != nil || len(clients) == 0 {
		return false, err
	}
	if id, err := FilesystemID(dir); id == "" {
		return false, err // a filesystem that is not mounted has no open files
	}
	err = visitClients(slices.Collect(maps.Keys(clients)), dir, func(string, netip.Addr, string) error { found = true; return nil })
	return found, err
}
