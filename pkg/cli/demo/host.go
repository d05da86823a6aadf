package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
)

const (
	address   = "127.0.0.1"
	poolBytes = 1 << 30 // the file is sparse
)

// host holds the demo's directory, pool and configuration.
type host struct {
	runner *run.Runner
	// name is random. The directory, the ZFS pool and the Tarn instance all have this name.
	name    string
	dir     string
	cfg     config.Config
	hasPool bool
}

func newHost(runner *run.Runner) (*host, error) {
	temp, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		return nil, fmt.Errorf("cannot use the temporary directory: %w: set $TMPDIR", err)
	}
	h := &host{runner: runner, name: "tarn-demo-" + strings.ToLower(rand.Text()[:8]), cfg: config.Default()}
	h.dir = filepath.Join(temp, h.name)
	// Pick a free port, because another iSCSI target may already use the default port.
	free, err := net.Listen("tcp", address+":0")
	if err != nil {
		return nil, fmt.Errorf("cannot find a free port for iSCSI: %w", err)
	}
	c := &h.cfg
	c.Instance, c.NodeName = h.name, "node-1"
	c.Endpoint, c.StateDir, c.RunDir = "unix://"+h.dir+"/csi.sock", h.dir+"/state", h.dir+"/run"
	c.Pools = []config.Pool{{Name: "demo", Parent: h.name + "/csi", Addresses: []string{address}, ISCSIPort: free.Addr().(*net.TCPAddr).AddrPort().Port()}}
	return h, errors.Join(free.Close(), c.Complete())
}

func (h *host) configFile() string { return filepath.Join(h.dir, "tarn.yaml") }

// configFormat turns off what would outlast the demonstration: the trash, and the changes to the firewall and to the ZFS module.
const configFormat = `defaultKeepDeleted: 0
isolation: {enabled: false}
allowUnsafeCloning: true
endpoint: %q
stateDir: %q
runDir: %q
instance: %s
nodeName: %s
protocols: [%s]
pools: [{name: %s, parent: %s, addresses: [%s], iscsiPort: %d}]
`

func (h *host) createDir(context.Context) (string, error) {
	if err := os.Mkdir(h.dir, 0o700); err != nil {
		return "", err
	}
	c, p := h.cfg, h.cfg.Pools[0]
	text := fmt.Appendf(nil, configFormat, c.Endpoint, c.StateDir, c.RunDir, c.Instance, c.NodeName, strings.Join(c.Protocols, ", "), p.Name, p.Parent, address, p.ISCSIPort)
	return h.dir, os.WriteFile(h.configFile(), text, 0o600)
}

func (h *host) createPool(ctx context.Context) (string, error) {
	file := filepath.Join(h.dir, "pool.img")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, poolBytes)); err != nil {
		return "", err
	}
	// Without a cache file, the host does not look for the pool at boot.
	if err := h.run(ctx, "zpool", "create", "-o", "cachefile=none", "-m", filepath.Join(h.dir, "pool"), h.name, file); err != nil {
		return "", err
	}
	h.hasPool = true
	return h.name, h.run(ctx, "zfs", "create", h.cfg.Pools[0].Parent)
}

func (h *host) destroyPool(ctx context.Context) (string, error) {
	if !h.hasPool {
		return "", nil
	}
	// The NFS server and udev can use the pool for a moment after the last volume is gone.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var err error
	for range (retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}).Attempts(ctx) {
		if err = h.run(ctx, "zpool", "destroy", h.name); !strings.Contains(run.Stderr(err), "busy") {
			break
		}
	}
	return "", err
}

func (h *host) run(ctx context.Context, tool string, args ...string) error {
	_, err := h.runner.Run(ctx, run.Cmd{Tool: tool, Args: args})
	return err
}

// removeDir verifies that the host has no trace of the volumes. It then removes the demo's
// directory, and the lock files and the iSCSI interface record that the daemon leaves behind.
func (h *host) removeDir(ctx context.Context) (string, error) {
	left, err := h.leftovers()
	if err != nil {
		return "", err
	}
	if len(left) > 0 {
		return "", fmt.Errorf("%s still appears in %s: remove these entries, then delete %s", h.name, strings.Join(left, ", "), h.dir)
	}
	naming, err := h.cfg.Naming()
	if err != nil {
		return "", err
	}
	instance, err := h.cfg.InstanceLock()
	if err != nil {
		return "", err
	}
	err = iscsi.New(h.runner, iscsi.Config{}).RemoveInterface(ctx, naming.Initiator(h.cfg.NodeName, 0))
	return "no pool, export, target, session, record or mount", errors.Join(err, instance.Remove(), os.RemoveAll(h.cfg.GrantDir()), os.RemoveAll(h.dir))
}

// leftovers returns the system's files that have the demo's name in their path or content.
func (h *host) leftovers() ([]string, error) {
	var left []string
	for _, pattern := range []string{
		"/proc/spl/kstat/zfs/NAME", "/sys/kernel/config/target/iscsi/*NAME*", "/etc/iscsi/nodes/*NAME*", "/var/lib/iscsi/nodes/*NAME*",
		"/proc/self/mounts", "/var/lib/nfs/etab", "/etc/exports.d/tarn-*", "/sys/class/iscsi_session/*/targetname",
	} {
		paths, err := filepath.Glob(strings.Replace(pattern, "NAME", h.name, 1))
		if err != nil {
			return nil, err
		}
		if strings.Contains(pattern, "NAME") {
			left = append(left, paths...)
			continue
		}
		for _, path := range paths {
			content, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			if strings.Contains(string(content), h.name) {
				left = append(left, path)
			}
		}
	}
	return left, nil
}
