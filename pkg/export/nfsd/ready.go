package nfsd

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/fault"
)

// Ready implements export.Exporter. It checks that the NFS server has threads, that it
// listens on a port, and that mountd is running. Checking the export table is not enough,
// because the table exists even while the server is down.
func (e *Exporter) Ready(context.Context) error { return e.ready.run() }

func (e *Exporter) checkServer() error {
	server := Server{Proc: e.paths.Proc}
	threads, err := server.Threads()
	if err != nil {
		return fault.New(fault.Unavailable, "the NFS server is not running (%w): start nfs-server", err)
	}
	if threads == "0" {
		return fault.New(fault.Unavailable, "the NFS server has no threads: start nfs-server")
	}
	listening, err := server.IsListening()
	if err != nil {
		return fault.New(fault.Unavailable, "cannot read the NFS server's ports: %w", err)
	}
	if !listening {
		return fault.New(fault.Unavailable, "the NFS server is not listening on any port: restart nfs-server")
	}
	if _, err := os.Stat(e.paths.Etab); err != nil {
		return fault.New(fault.Unavailable, "mountd has no export table (%w): start nfs-mountd", err)
	}
	if e.mountdPID() == "" {
		return fault.New(fault.Unavailable, "mountd is not running, so no node can mount: start nfs-mountd")
	}
	return nil
}

// mountdPID returns the process ID of mountd, or "" if it is not running. It scans all
// processes only if the last known mountd has exited.
func (e *Exporter) mountdPID() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if server := (Server{Proc: e.paths.Proc}); e.mountd == "" || !server.isMountd(e.mountd) {
		e.mountd = server.MountdPID()
	}
	return e.mountd
}

// Server reads the state of the kernel's NFS server.
type Server struct {
	// Proc is /proc, except in tests.
	Proc string
}

// Threads returns the number of server threads as text. A stopped server has "0".
func (s Server) Threads() (string, error) { return s.read("threads") }

// Versions returns the enabled and disabled NFS versions, such as "-2 +3 +4 +4.2".
func (s Server) Versions() (string, error) { return s.read("versions") }

// IsListening reports whether the server listens on any port.
func (s Server) IsListening() (bool, error) {
	ports, err := s.read("portlist")
	return ports != "", err
}

func (s Server) read(name string) (string, error) {
	raw, err := os.ReadFile(filepath.Join(s.Proc, "fs/nfsd", name))
	return strings.TrimSpace(string(raw)), err
}

// MountdPID returns the process id of the daemon that authorizes NFS mounts, or "" if none
// is running. The daemon is rpc.mountd(8), or nfsv4.exportd(8) on an NFSv4-only server.
// MountdPID scans all processes, because the NFS server does not report whether the daemon
// is running.
func (s Server) MountdPID() string {
	entries, err := os.ReadDir(s.Proc)
	if err != nil {
		return ""
	}
	for _, entry := range entries {
		if pid := entry.Name(); pid[0] >= '1' && pid[0] <= '9' && s.isMountd(pid) {
			return pid
		}
	}
	return ""
}

func (s Server) isMountd(pid string) bool {
	stat, err := os.ReadFile(filepath.Join(s.Proc, pid, "stat"))
	if err != nil {
		return false
	}
	for _, name := range []string{"rpc.mountd", "nfsv4.exportd"} {
		// In /proc/PID/stat, the process state follows the command name (proc(5)). The states Z
		// (zombie) and X (dead) mean that the process has exited.
		if _, state, ok := strings.Cut(string(stat), " ("+name+") "); ok {
			return !strings.HasPrefix(state, "Z") && !strings.HasPrefix(state, "X")
		}
	}
	return false
}
