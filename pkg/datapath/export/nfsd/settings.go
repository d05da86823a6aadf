package nfsd

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd/nfsconf"
)

// Settings holds the settings of the host's NFS server that Tarn depends on. They come from
// nfs.conf(5) and from the running mountd.
type Settings struct {
	Conf nfsconf.Config
	// Etab is the export table that mountd reads, and ExportfsEtab is the one that exportfs writes.
	// They differ if mountd did not get state-directory-path from the current nfs.conf.
	Etab, ExportfsEtab string
	// RootDir is the directory that the server presents as "/".
	RootDir RootDir
	// Netlink is true if mountd gets the kernel's requests over netlink.
	Netlink bool

	server Server
	mountd mountd
}

// Settings reads the server's settings. It also returns them together with an error if mountd
// and nfs.conf contradict each other.
func (s Server) Settings() (Settings, error) { return s.settings(s.findMountd()) }

func (s Server) settings(m mountd) (Settings, error) {
	conf, err := nfsconf.Read(s.Root)
	set := Settings{Conf: conf, server: s, mountd: m}
	stateDir := func(section string) string { return conf.Get(section, "state-directory-path").Text }
	table := func(dir string) string {
		if dir == "" {
			return s.Etab
		}
		return filepath.Join(s.Root, dir, "etab")
	}
	// exportfs tries both sections, while each daemon reads only its own.
	set.ExportfsEtab = table(cmp.Or(stateDir("mountd"), stateDir("exportd")))
	set.Etab = set.ExportfsEtab
	if m.pid != "" {
		open := strings.TrimSuffix(m.openFile("/etab"), "etab")
		if used := table(cmp.Or(open, m.args.stateDir, stateDir(m.section))); !isSameFile(filepath.Dir(used), filepath.Dir(set.Etab)) {
			set.Etab = used
		}
		set.Netlink = m.openFile("/etab") != "" && !m.answers(handleCache)
	}
	if err != nil {
		return set, fault.New(fault.Unavailable, "cannot read the NFS server's configuration: %w", err)
	}
	set.RootDir, err = s.rootDir(conf.Get("exports", "rootdir"), m)
	return set, err
}

// rootDir resolves the setting rootdir, and verifies that the running mountd uses it.
func (s Server) rootDir(setting nfsconf.Value, m mountd) (RootDir, error) {
	dir, err := filepath.EvalSymlinks(filepath.Join(s.Root, setting.Text))
	var info fs.FileInfo
	if err == nil {
		info, err = os.Stat(dir)
	}
	if err != nil {
		return "", fault.New(fault.Unavailable, "rootdir in %s is unusable (%w): mount that directory, or remove the setting and restart nfs-server", setting.File, err)
	}
	isSet := !isSameFile(dir, s.Root)
	// With rootdir, one of mountd's threads changes its root directory (nfsd_path_init).
	isConfigured := func(root fs.FileInfo) bool { return os.SameFile(root, info) }
	others := slices.DeleteFunc(slices.Clone(m.roots), isConfigured)
	if len(others) > 0 && (!isSet || len(others) == len(m.roots)) {
		err = fault.New(fault.Unavailable, "rootdir in nfs.conf was changed or mounted after mountd started: restart nfs-server")
	}
	if !isSet {
		return "", err
	}
	return RootDir(dir), err
}

func isSameFile(a, b string) bool {
	if a == b {
		return true
	}
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// lockFile returns the file that exportfs locks while it runs. The path does not depend on
// state-directory-path (EXP_LOCKFILE in nfs-utils). If its directory is missing, exportfs takes
// no lock.
func (s Settings) lockFile() string {
	dir := filepath.Dir(s.server.Etab)
	if _, err := os.Stat(dir); err != nil {
		dir = filepath.Dir(s.Etab)
	}
	return filepath.Join(dir, "export-lock")
}

// inMountdNamespace returns the path by which a cache entry must name a directory of the host.
// Entries refer to mounts in mountd's mount namespace, and Tarn's container has its own.
func (s Settings) inMountdNamespace(dir string) (string, error) {
	if s.mountd.pid == "" {
		return "", errors.New("mountd is not running")
	}
	return s.server.proc(s.mountd.pid, "root", dir), nil
}

// SplitTables returns an error if exportfs does not write the table that mountd reads.
func (s Settings) SplitTables() error {
	if s.Etab == s.ExportfsEtab {
		return nil
	}
	return fault.New(fault.Precondition, "mountd reads %s, but exportfs writes %s", s.Etab, s.ExportfsEtab)
}

// SplitTablesAdvice is the remedy for the error of SplitTables.
const SplitTablesAdvice = "set state-directory-path only in nfs.conf, in the section of the daemon, and restart nfs-server"

// RootDir is the value of rootdir in nfs.conf without symbolic links, or "" if it is not set.
// Export files, mountd's table and clients use paths relative to this directory.
type RootDir string

// Served returns the path under which the server exports a directory of the host. It returns
// false if the directory is not below RootDir.
func (r RootDir) Served(dir string) (string, bool) {
	if r == "" {
		return dir, true
	}
	if !isAtOrBelow(dir, string(r)) {
		return "", false
	}
	return cmp.Or(strings.TrimPrefix(dir, string(r)), "/"), true
}

// OnHost is the inverse of Served. It returns "" for "".
func (r RootDir) OnHost(served string) string {
	if r == "" || served == "" {
		return served
	}
	return path.Join(string(r), served)
}

// ExportPath returns the path under which a directory of the host can be exported. The error is
// fault.Precondition.
func (s Settings) ExportPath(dir string) (string, error) {
	served, ok := s.RootDir.Served(dir)
	if !ok {
		return "", fault.New(fault.Precondition, "%s cannot be exported, because %s sets rootdir=%s: give the parent dataset a mountpoint below that directory, or remove the setting and restart nfs-server",
			dir, s.Conf.Get("exports", "rootdir").File, s.RootDir)
	}
	return served, nil
}

// settingsLifetime is how long calls that only read may use the same settings.
const settingsLifetime = time.Second

// settingsCache follows the server's settings without scanning all processes for each volume.
type settingsCache struct {
	server Server

	mu     sync.Mutex
	last   Settings
	err    error
	readAt time.Time
}

// refresh reads the settings again.
func (c *settingsCache) refresh() (Settings, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refreshLocked()
}

func (c *settingsCache) refreshLocked() (Settings, error) {
	m := c.last.mountd
	if name, _ := c.server.mountdName(m.pid); m.pid == "" || name == "" || c.err != nil {
		m = c.server.findMountd()
	} else if m.openFile("/etab") == "" { // mountd had not finished its start or served a request
		m = c.server.inspect(m.pid)
	}
	c.last, c.err = c.server.settings(m)
	c.readAt = time.Now()
	return c.last, c.err
}

// recent returns settings that are at most settingsLifetime old. They are usable despite an
// error, which refresh returns to the calls that change an export.
func (c *settingsCache) recent() Settings {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) > settingsLifetime {
		c.last, c.err = c.refreshLocked()
	}
	return c.last
}
