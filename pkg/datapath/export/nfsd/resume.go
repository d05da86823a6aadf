package nfsd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

const (
	// fsidUUID16 is the file handle type that the NFS server uses when a whole filesystem is
	// exported.
	fsidUUID16 = "6"
	// resumeInterval is how long Run waits for mountd to answer a kernel request.
	resumeInterval = time.Second
	// answerLifetime is how long the kernel caches an answer from Run. After that
	// time, the kernel asks mountd again.
	answerLifetime = 30 * time.Second
)

// Run unblocks NFS clients that tried to access a volume before it was mounted on
// the server. It runs until ctx ends.
//
// When a client accesses a volume, the kernel asks mountd for the volume's path. If the
// volume is not mounted, mountd does not answer and waits two minutes before it checks again
// (RETRY_SEC in nfs-utils). The kernel never repeats a pending request, even after a cache
// flush (cache_is_expired in include/linux/sunrpc/cache.h). Run therefore sends
// the answer itself once the volume is mounted.
//
// Newer versions of mountd deny such a request instead. Run replaces that denial with
// the same answer.
//
// Run answers only for the ID that the client has in mountd's table, so the handles of an
// ended publication stay stale.
func (e *Exporter) Run(ctx context.Context) {
	tick := time.NewTicker(resumeInterval)
	defer tick.Stop()
	var open map[handleRequest]bool
	failing := false
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		var err error
		open, err = e.answerOverdue(open)
		if err = errors.Join(err, e.replaceDenials()); err != nil && !failing {
			e.log.WithError(err).Warn("cannot resume NFS clients that are waiting for the server to mount a volume")
		}
		failing = err != nil
	}
}

// handleRequest is a request from the kernel for the path of a filesystem. The fields are
// stored as the kernel wrote them, including escape sequences.
type handleRequest struct{ client, fsid string }

// parseHandleRequests parses the kernel's requests. Each line contains a client, a handle
// type and a filesystem ID. Only requests of type fsidUUID16 are returned, because volumes
// always have that type.
func parseHandleRequests(raw string) map[handleRequest]bool {
	requests := map[handleRequest]bool{}
	for line := range strings.Lines(raw) {
		if f := strings.Fields(line); len(f) == 3 && f[1] == fsidUUID16 {
			requests[handleRequest{client: f[0], fsid: f[2]}] = true
		}
	}
	return requests
}

// answerOverdue answers the kernel requests that have been pending since the previous poll.
// It returns all requests that it read. Pass that result to the next call as the `before`
// argument. Reading the requests here does not hide them from mountd.
func (e *Exporter) answerOverdue(before map[handleRequest]bool) (map[handleRequest]bool, error) {
	raw, err := smallfile.Read(e.caches.file(handleCache, "channel"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // The file is missing until nfsd is loaded.
		return nil, err
	}
	open := parseHandleRequests(string(raw))
	sources := map[string]map[string]string{} // by client
	var errs []error
	for request := range open {
		if !before[request] {
			continue
		}
		if sources[request.client] == nil {
			sources[request.client], err = e.mountedSources(mount.Unescape(request.client))
			errs = append(errs, err)
		}
		if source, ok := sources[request.client][request.fsid]; ok {
			errs = append(errs, e.answer(request, source))
		}
	}
	return open, errors.Join(errs...)
}

// mountedSources returns a map from filesystem ID to path for the mounted exports that this
// instance has for a domain. If one path cannot be examined, the remaining paths are returned
// together with the error.
func (e *Exporter) mountedSources(domain string) (map[string]string, error) {
	paths, err := e.sources()
	table, tableErr := e.table()
	errs := []error{err, tableErr}
	sources := map[string]string{}
	root := e.settings.recent().RootDir
	for _, path := range table.pathsOf(domain) {
		if !paths[path] {
			continue
		}
		ids, err := table.handleIDs(path, root.OnHost(path), domain)
		errs = append(errs, err)
		for _, id := range ids {
			sources[id] = root.OnHost(path)
		}
	}
	return sources, errors.Join(errs...)
}

// FilesystemID returns the ID that the server gives the filesystem at dir if its export has no option
// fsid. It returns "" if dir is not a mount point.
func FilesystemID(dir string) (string, error) {
	var st unix.Statfs_t
	mounted, err := mountinfo.Mounted(dir)
	if mounted {
		err = unix.Statfs(dir, &st)
	}
	if errors.Is(err, fs.ErrNotExist) || err == nil && !mounted {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	// Compute the ID as mountd does for ZFS: pad the ID from statfs(2) with zeros to 16 bytes
	// (uuid_by_path in nfs-utils).
	return fmt.Sprintf("%08x%08x%016x", uint32(st.Fsid.Val[0]), uint32(st.Fsid.Val[1]), 0), nil
}

func (e *Exporter) answer(r handleRequest, source string) error {
	path, err := e.settings.recent().inMountdNamespace(source)
	if err != nil {
		return err
	}
	err = writeProc(e.caches.file(handleCache, "channel"), fmt.Sprintln(r.client, fsidUUID16, r.fsid, time.Now().Add(answerLifetime).Unix(), escape(path)))
	if err == nil {
		e.log.WithField("path", source).Info("volume is now mounted; resumed the waiting NFS clients")
	}
	return err
}
