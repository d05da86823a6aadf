// Package iscsi attaches iSCSI volumes to a node with open-iscsi. It logs in to the volume's
// target, finds the session's disk in sysfs, and logs out on detach. It does not mount or
// format disks. It keeps no state and reads the current sessions from the kernel.
package iscsi

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// The defaults of Config.
const (
	defaultReplacementTimeout = 120 * time.Second
	defaultLoginTimeout       = 10 * time.Second
)

// Config holds the settings of an Attacher.
type Config struct {
	Names Names
	// ReplacementTimeout is how long the kernel queues I/O after a session loses its connection.
	// After this time, the I/O fails. Zero means 120 s.
	ReplacementTimeout time.Duration
	// LoginTimeout bounds one login attempt at one portal; zero means 10 s.
	LoginTimeout time.Duration
}

// blockingCalls are the system calls that block while a target does not respond. kernel.Caller
// implements them.
type blockingCalls interface {
	Write(ctx context.Context, path, text string) error
	Flush(ctx context.Context, device string) error
}

// Attacher implements attach.DiskAttacher. It is safe for concurrent use; calls
// for one volume are serialised by the caller.
type Attacher struct {
	run    *run.Runner
	cfg    Config
	kernel blockingCalls
	// unbind is unbindInKernel, except in tests.
	unbind func(session) error
	// endless makes iscsid retry a lost session forever, even if iscsid.conf sets a limit.
	endless bool
	// isPath gives new sessions the settings for one of several paths.
	isPath bool
	// targets keeps RestorePaths and the other calls for one IQN apart.
	targets *lock.Keyed
	// multipathDir is /etc/multipath, except in tests.
	multipathDir string
	// responds reports whether a portal accepts connections.
	responds func(ctx context.Context, address string) bool
	// interfaces is used as a mutex. All volumes share one open-iscsi interface record, and only
	// one call at a time is allowed to create it.
	interfaces chan struct{}
	// mounts reads this process's mount table.
	mounts func(context.Context) ([]mount.Info, error)
	// number returns the major and minor numbers of a block device node.
	number func(path string) (major, minor uint32, ok bool)
	// isClaimed reports whether a block device is open exclusively.
	isClaimed func(path string) bool
	// sys, dev, udev and proc are /sys, /dev, /run/udev and /proc, except in tests.
	sys, dev, udev, proc string
	processes            procs.Reader
	// root is the node's root directory, from which errors get their advice.
	root fs.FS
	// databases are the possible locations of open-iscsi's records. The actual location depends
	// on how open-iscsi was built.
	databases []string
	lock      *databaseLock
	// deviceTimeout bounds the wait for the disk of a session, and for the
	// multipath map of a disk.
	deviceTimeout time.Duration
	// unlistedTimeout is how long to wait for multipathd to list a new disk after udev has
	// processed the disk. A disk that is still not listed is assumed to be on the multipath
	// blacklist.
	unlistedTimeout time.Duration
	// busyTimeout is how long to retry the removal of a multipath map that is in use.
	busyTimeout time.Duration
}

var _ attach.DiskAttacher = (*Attacher)(nil)

// New returns an Attacher that starts its tools with r.
func New(r *run.Runner, cfg Config) *Attacher {
	if cfg.ReplacementTimeout <= 0 {
		cfg.ReplacementTimeout = defaultReplacementTimeout
	}
	if cfg.LoginTimeout <= 0 {
		cfg.LoginTimeout = defaultLoginTimeout
	}
	return &Attacher{
		run: r, cfg: cfg, kernel: kernel.New(r), unbind: unbindInKernel,
		interfaces: make(chan struct{}, 1),
		mounts:     mount.New(r).Mounts,
		processes:  procs.Host,
		number:     blockdev.Number,
		isClaimed:  blockdev.IsClaimed,
		sys:        "/sys", dev: "/dev", udev: "/run/udev", proc: "/proc",
		targets:         &lock.Keyed{},
		multipathDir:    "/etc/multipath",
		responds:        acceptsConnection,
		root:            os.DirFS("/"),
		databases:       []string{"/etc/iscsi", "/var/lib/iscsi"},
		lock:            &databaseLock{path: "/run/lock/iscsi/lock.write", orphanAge: 2 * time.Second, maxAge: 30 * time.Second},
		deviceTimeout:   30 * time.Second,
		unlistedTimeout: 3 * time.Second,
		busyTimeout:     20 * time.Second,
	}
}

// Names returns Config.Names.
func (a *Attacher) Names() Names { return a.cfg.Names }

// iscsidSocket is the abstract socket of iscsid (open-iscsi, usr/mgmt_ipc.h). With socket
// activation, systemd listens on this socket until iscsid starts.
const iscsidSocket = "@ISCSIADM_ABSTRACT_NAMESPACE"

// Ready returns an error if iscsiadm is missing, iscsid is not listening, or the kernel
// lacks iSCSI over TCP.
func (a *Attacher) Ready(ctx context.Context) error {
	if _, err := exec.LookPath("iscsiadm"); err != nil {
		return fault.New(fault.Unavailable, "iSCSI volumes cannot be attached: %w", run.MissingError("iscsiadm"))
	}
	sockets, err := os.ReadFile(filepath.Join(a.proc, "net/unix"))
	if err != nil {
		return fault.New(fault.Unavailable, "iSCSI volumes cannot be attached: %w", err)
	}
	if !bytes.Contains(sockets, []byte(iscsidSocket)) {
		return a.explainNoDaemon(fault.New(fault.Unavailable, "iSCSI volumes cannot be attached: iscsid is not listening: %s", distro.Detect(a.root).StartISCSID()))
	}
	return a.checkModule(ctx)
}

func (a *Attacher) checkModule(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(a.sys, "class/iscsi_transport/tcp")); err == nil {
		return nil
	}
	// Only check that the module is available. iscsiadm loads the module at the first login.
	if _, err := a.run.Run(ctx, run.Cmd{Tool: "modprobe", Args: []string{"--dry-run", "--quiet", "iscsi_tcp"}}); err != nil {
		return fault.New(fault.Unavailable, "iSCSI volumes cannot be attached: the kernel has no module iscsi_tcp (%w): %s", err, distro.Detect(a.root).Module("iscsi_tcp"))
	}
	return nil
}
