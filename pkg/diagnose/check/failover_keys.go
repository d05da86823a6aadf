package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// independentKeys checks that a failover needs nothing from the pool or from Kubernetes, which may
// itself run on the pool. Directories checks that the keys of both hosts are equal.
func (c *Checker) independentKeys(ctx context.Context, pool string) Finding {
	const what = "ha keys"
	if c.cfg.UsesCredentials() && slices.ContainsFunc(c.cfg.Pools, func(p config.Pool) bool { return p.CHAP == volume.CHAPSecrets }) {
		return fail(what, "set chap: derived", "the passwords of chap: secrets are stored on one host, so no node could log in after a failover")
	}
	if c.cfg.MasterKeySecret != "" {
		return fail(what, "put the key into masterKeyFile on both hosts, and remove masterKeySecret", "the master key comes from Kubernetes, which a failover must not need")
	}
	files := []string{c.cfg.MasterKeyFile, c.cfg.StateDir}
	var unknown []string
	for _, k := range c.cfg.KMS {
		socket, err := config.KMSSocketPath(k.Endpoint)
		if err != nil {
			return fail(what, "correct its endpoint", "%v", err)
		}
		files = append(files, socket)
		pid, err := c.listener(ctx, socket)
		if err != nil {
			continue // kmsPlugin reports a plugin that is down
		}
		if groups, err := c.host.read(fmt.Sprintf("proc/%d/cgroup", pid)); err == nil && strings.Contains(groups, "kubepods") {
			return fail(what, "run the plugin as a systemd unit on both hosts", "KMS %s runs in a pod, but a failover must not need Kubernetes", k.Name)
		}
		if keyFile := c.providerKeyFile(pid); keyFile != "" {
			files = append(files, keyFile)
		} else {
			unknown = append(unknown, k.Name)
		}
	}
	table, err := c.host.mounts()
	if err != nil {
		return fail(what, "mount /proc", "%v", err)
	}
	if i := slices.IndexFunc(files, func(file string) bool { return c.isInPool(table, pool, file) }); i >= 0 {
		return fail(what, "move it to the system disk of each host", "%s is stored in pool %s, which cannot be served without it", files[i], pool)
	}
	if len(unknown) > 0 {
		return warn(what, "make sure that it stores nothing on these volumes, and works while they are down", "cannot tell whether KMS %s depends on the pool", volume.ShortList(unknown))
	}
	return ok(what, "none depends on the pool or on Kubernetes")
}

// listener returns the process that listens on a unix socket.
func (c *Checker) listener(ctx context.Context, socket string) (pid int32, err error) {
	conn, err := c.dial(ctx, "unix", socket)
	if err != nil {
		return 0, err
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	local, isLocal := conn.(*net.UnixConn)
	if !isLocal {
		return 0, fmt.Errorf("%s is not a unix socket", socket)
	}
	raw, err := local.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err = errors.Join(controlErr, err); err != nil {
		return 0, err
	}
	return peer.Pid, nil
}

// providerKeyFile returns the key file of a process that runs `tarn kms serve`, or "".
func (c *Checker) providerKeyFile(pid int32) string {
	line, err := c.host.read(fmt.Sprintf("proc/%d/cmdline", pid))
	if err != nil || !strings.Contains(line, "\x00kms\x00serve") {
		return ""
	}
	return find(`\x00--key-file[=\x00]([^\x00]+)`, line)
}

// isInPool reports whether the filesystem that contains a file is a dataset of the pool.
func (c *Checker) isInPool(table []mount.Info, pool, file string) bool {
	if target, err := filepath.EvalSymlinks(c.host.path(file)); err == nil {
		file = filepath.Join("/", strings.TrimPrefix(target, c.host.root))
	}
	var inner mount.Info
	for _, m := range table {
		if strings.HasPrefix(file+"/", strings.TrimSuffix(m.Target, "/")+"/") && len(m.Target) >= len(inner.Target) {
			inner = m
		}
	}
	return inner.FSType == "zfs" && zfs.PoolOf(inner.Source) == pool
}
