// Package fakenfsd fakes exportfs(8). It accepts the same command lines and keeps mountd's
// table in the real format. Like exportfs, it sometimes exits with 0 without doing anything.
// The contract test of package nfsd runs against both.
package fakenfsd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
)

// Host is a storage host whose files lie below a directory. It is safe for
// concurrent use.
type Host struct {
	dir string

	mu sync.Mutex
}

var _ nfsd.Runner = (*Host)(nil)

// mountdPID is the process ID of the fake mountd.
const mountdPID = "4711"

// New returns a host with a running NFS server. dir must be empty.
func New(dir string) (*Host, error) {
	h := &Host{dir: dir}
	return h, errors.Join(os.MkdirAll(filepath.Join(dir, "etc"), 0o755), h.StartServer(), h.StartMountd())
}

// Paths returns the locations of the host's files.
func (h *Host) Paths() nfsd.Paths { return nfsd.PathsBelow(h.dir) }

// Exports returns the path of the host's /etc/exports.
func (h *Host) Exports() string { return filepath.Join(h.dir, "etc/exports") }

func (h *Host) write(name, text string) error {
	path := filepath.Join(h.dir, name)
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
}

// StartServer simulates `exportfs -r` followed by `rpc.nfsd 8`.
func (h *Host) StartServer() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := errors.Join(os.MkdirAll(filepath.Join(h.dir, "var/lib/nfs"), 0o755), h.reread(&strings.Builder{})); err != nil {
		return err
	}
	return errors.Join(h.write("proc/fs/nfsd/threads", "8\n"), h.write("proc/fs/nfsd/portlist", "tcp 2049\ntcp 2049\n"))
}

// StopServer simulates stopping the NFS service: `rpc.nfsd 0` and `exportfs -ua`.
func (h *Host) StopServer() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return errors.Join(h.write("proc/fs/nfsd/threads", "0\n"), h.write("proc/fs/nfsd/portlist", ""), h.store(nil))
}

// StartMountd simulates starting rpc.mountd.
func (h *Host) StartMountd() error {
	return h.write("proc/"+mountdPID+"/stat", mountdPID+" (rpc.mountd) S 1 4711 4711 0 -1\n")
}

// StopMountd simulates stopping rpc.mountd.
func (h *Host) StopMountd() error { return os.RemoveAll(filepath.Join(h.dir, "proc", mountdPID)) }

// ByHand runs exportfs as an administrator would.
func (h *Host) ByHand(args ...string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.exportfs(args)
}

// Run executes a fake exportfs command for the NFS exporter.
func (h *Host) Run(ctx context.Context, c run.Cmd) ([]byte, error) {
	line := c.Tool + " " + strings.Join(c.Args, " ")
	if c.Tool != "exportfs" {
		return nil, &run.Error{Line: line, Code: -1, Err: errors.New("executable file not found in $PATH")}
	}
	ended, err := failpoint.Begin(ctx, failpoint.Child, c.Tool)
	if err != nil {
		return nil, &run.Error{Line: line, Code: -1, Err: err}
	}
	defer ended()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, &run.Error{Line: line, Code: -1, Err: err}
	}
	if err := h.exportfs(c.Args); err != nil {
		return nil, &run.Error{Line: line, Code: 1, Stderr: err.Error(), Err: errors.New("exit status 1")}
	}
	return nil, nil
}

// exportfs applies as many arguments as it can and returns its diagnostics as an error.
func (h *Host) exportfs(args []string) error {
	var complaints strings.Builder
	var err error
	switch {
	case len(args) == 1 && (args[0] == "-r" || args[0] == "-ra"):
		err = h.reread(&complaints)
	case len(args) > 2 && args[0] == "-o":
		err = h.add(args[1], args[2:], &complaints)
	case len(args) > 1 && args[0] == "-u":
		err = h.drop(args[1:], &complaints)
	default:
		return fmt.Errorf("exportfs: usage: %q", args)
	}
	if err != nil {
		return err
	}
	if complaints.Len() > 0 {
		return errors.New(strings.TrimSpace(complaints.String()))
	}
	return nil
}

func (h *Host) add(opts string, args []string, complaints *strings.Builder) error {
	parsed, err := parse(opts)
	if err != nil {
		return err
	}
	table, err := h.load()
	if err != nil {
		return err
	}
	for _, arg := range args {
		host, path, ok := split(arg)
		if !ok {
			fmt.Fprintf(complaints, "exportfs: Invalid export syntax: %s\n", host)
			continue
		}
		if resolves(host) { // otherwise exportfs warns and exits with 0
			table = set(table, entry{path: path, host: host, options: parsed})
		}
	}
	return h.store(table)
}

func (h *Host) drop(args []string, complaints *strings.Builder) error {
	table, err := h.load()
	if err != nil {
		return err
	}
	for _, arg := range args {
		host, path, ok := split(arg)
		left := slices.DeleteFunc(slices.Clone(table), func(e entry) bool { return e.path == path && e.host == host })
		if !ok || len(left) == len(table) {
			fmt.Fprintf(complaints, "exportfs: Could not find '%s:%s' to unexport.\n", host, path)
			continue
		}
		table = left
	}
	return h.store(table)
}

// split reads HOST:/PATH; an IPv6 address is in brackets.
func split(arg string) (host, path string, ok bool) {
	if rest, bracket := strings.CutPrefix(arg, "["); bracket {
		host, rest, ok = strings.Cut(rest, "]")
		mask, path, ok2 := strings.Cut(rest, ":/")
		return host + mask, "/" + path, ok && ok2
	}
	host, path, ok = strings.Cut(arg, ":/")
	if !ok || strings.Contains(host, ":") {
		host, _, _ = strings.Cut(host, ":")
		return host, "", false
	}
	return host, "/" + path, true
}

// resolves reports whether exportfs accepts a client. Addresses, networks and patterns are
// always accepted. The fake knows no host names.
func resolves(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return strings.ContainsAny(host, "*?/@")
}
