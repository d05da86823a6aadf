package nfsd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

var addressLine = regexp.MustCompile(`(?m)^address: "(.*)"$`)

// dropClientState removes the NFS client state that keeps a filesystem busy. Such state can
// remain after the export is removed. For example, an NFSv4 client can get a delegation just
// by reading a file (fs/nfsd/nfs4state.c).
func (r *Releaser) dropClientState(dir string, alive []netip.Addr) error {
	err := r.eachClientOf(dir, func(client string, addr netip.Addr, file string) error {
		mayHaveExports := slices.Contains(alive, addr) || slices.Contains(alive, netip.IPv4Unspecified())
		if mayHaveExports && usesSeveralFilesystems(client) && !hasLapsed(client) {
			return fmt.Errorf("%w, or, if it has ended, all pods there with NFS volumes of this host", openFileError(addr, file))
		}
		// That is safe, because the client has no state on a volume that is published to it, or its lease has ended.
		return expireClient(client, addr)
	})
	if err != nil {
		return err
	}
	return r.unlock(dir)
}

// expireClient drops a client's state on all volumes. client is a directory in /proc.
func expireClient(client string, addr netip.Addr) error {
	if err := control(filepath.Join(client, "ctl"), "expire\n"); err != nil && !isGone(err) {
		return fmt.Errorf("cannot expire NFS client %s: %w", addr, err)
	}
	return nil
}

// CheckIdle fails if an NFSv4 client with a lease has a file open on the filesystem at dir. It changes nothing.
func (r *Releaser) CheckIdle(dir string) error {
	return r.eachClientOf(dir, func(client string, addr netip.Addr, file string) error {
		if hasLapsed(client) {
			return nil
		}
		return openFileError(addr, file)
	})
}

// usesSeveralFilesystems also reports true if the client's state is unreadable.
func usesSeveralFilesystems(client string) bool {
	devices, err := devicesWithState(client)
	return err != nil || len(devices) > 1
}

// devicesWithState returns the filesystems on which a client has state, each once, as hexadecimal MAJOR:MINOR.
func devicesWithState(client string) (devices []string, err error) {
	text, err := os.ReadFile(filepath.Join(client, "states"))
	for _, state := range splitStates(string(text)) {
		if m := superblock.FindStringSubmatch(state); m != nil && !slices.Contains(devices, m[1]) {
			devices = append(devices, m[1])
		}
	}
	return devices, err
}

func openFileError(addr netip.Addr, file string) error {
	return fmt.Errorf("NFS client %s still has %q open: stop the process that uses it on that client", addr, file)
}

// eachClientOf visits the clients that have state on the filesystem at dir. client is a directory in /proc.
func (r *Releaser) eachClientOf(dir string, visit func(client string, addr netip.Addr, file string) error) error {
	clients, err := filepath.Glob(filepath.Join(r.proc, "fs/nfsd/clients/*"))
	if err != nil {
		return err
	}
	return visitClients(clients, dir, visit)
}

// visitClients skips the clients without state on the filesystem at dir.
func visitClients(clients []string, dir string, visit func(client string, addr netip.Addr, file string) error) error {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	var errs []error
	for _, client := range clients {
		file, holds, err := holdsFile(filepath.Join(client, "states"), unix.Major(st.Dev), unix.Minor(st.Dev))
		if err != nil && !isGone(err) {
			errs = append(errs, err)
			continue
		}
		if !holds {
			continue
		}
		addr, err := clientAddress(filepath.Join(client, "info"))
		if isGone(err) {
			continue
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		errs = append(errs, visit(client, addr, file))
	}
	return errors.Join(errs...)
}

// unlock releases the NFSv3 (NLM) locks on a filesystem. Since Linux 6.9, this also revokes
// the filesystem's NFSv4 state (write_unlock_fs in fs/nfsd/nfsctl.c). A Linux client then loses its locks on all other
// filesystems too, so no client that may have such locks must have state on this one.
func (r *Releaser) unlock(dir string) error {
	threads, err := Server{Proc: r.proc}.Threads()
	if err != nil && !isGone(err) {
		return err
	}
	// Skip the unlock if the NFS server is stopped, because there is nothing to release.
	// Unlocking would also be unsafe: Linux 6.9 and later can access memory that the stopped
	// server has freed.
	if threads == "0" {
		return nil
	}
	// The kernel expects the escaped path, followed by a newline. Ignore EINVAL, because Linux
	// 6.19 returns that error when the NFS server is not running.
	err = control(filepath.Join(r.proc, "fs/nfsd/unlock_filesystem"), escapeWord(dir)+"\n")
	if isGone(err) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}

// isGone reports whether err means that the client or the server no longer exists.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENXIO)
}

// control writes a command to one of the NFS server's control files.
func control(path, command string) error {
	return failpoint.Do(context.Background(), failpoint.File, "write "+filepath.Base(path), func() error { return writeProc(path, command) })
}

func writeProc(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// hasLapsed reports whether a client is known to have no lease. Since Linux 5.19, the server keeps the state of such a
// client, even if a rebuilt node now has its address (client_info_show in fs/nfsd/nfs4state.c).
func hasLapsed(client string) bool {
	info, err := os.ReadFile(filepath.Join(client, "info"))
	return err == nil && strings.Contains(string(info), "\nstatus: courtesy\n")
}

func clientAddress(info string) (netip.Addr, error) {
	b, err := os.ReadFile(info)
	if err != nil {
		return netip.Addr{}, err
	}
	m := addressLine.FindStringSubmatch(string(b))
	if m == nil {
		return netip.Addr{}, fmt.Errorf("%s contains no client address", info)
	}
	if ap, err := netip.ParseAddrPort(m[1]); err == nil {
		return ap.Addr().Unmap(), nil
	}
	a, err := netip.ParseAddr(strings.Trim(m[1], "[]"))
	return a.Unmap(), err
}
