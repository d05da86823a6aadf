package nfsd

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

// Ready implements export.Exporter. It checks that the NFS server has threads, that it
// listens on a port, and that mountd is running. Checking the export table is not enough,
// because the table exists even while the server is down.
func (e *Exporter) Ready(context.Context) error { return e.ready.run() }

func (e *Exporter) checkServer() error {
	server := e.settings.server
	threads, err := server.Threads()
	if err != nil {
		return fault.New(fault.Unavailable, "the NFS server is not running (%w): %s", err, startRemedy())
	}
	if threads == "0" {
		return fault.New(fault.Unavailable, "the NFS server has no threads: %s", startRemedy())
	}
	listening, err := server.IsListening()
	if err != nil {
		return fault.New(fault.Unavailable, "cannot read the NFS server's ports: %w", err)
	}
	if !listening {
		return fault.New(fault.Unavailable, "the NFS server is not listening on any port: restart nfs-server")
	}
	settings, err := e.settings.refresh()
	if err != nil {
		return err
	}
	if _, err := os.Stat(settings.Etab); err != nil {
		return fault.New(fault.Unavailable, "mountd has no export table (%w): start nfs-mountd", err)
	}
	if settings.mountd.pid == "" {
		return fault.New(fault.Unavailable, "mountd is not running on the host, so no node can mount: start nfs-mountd there; a mountd in a container does not count")
	}
	return nil
}

func startRemedy() string {
	if _, err := exec.LookPath("exportfs"); err != nil {
		return "start nfs-server; if it is not installed, " + distro.OfHost().Install("exportfs")
	}
	return "start nfs-server"
}

// Server reads the state and the settings of the host's NFS server.
type Server Paths

func (s Server) proc(names ...string) string { return filepath.Join(s.Proc, filepath.Join(names...)) }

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
	raw, err := smallfile.Read(s.proc("fs/nfsd", name))
	return strings.TrimSpace(string(raw)), err
}
