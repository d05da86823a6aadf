package nfsd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// mountdPrograms maps the daemons that authorize NFS mounts to their sections in nfs.conf.
// nfsv4.exportd(8) replaces rpc.mountd(8) on an NFSv4-only server.
var mountdPrograms = map[string]string{"rpc.mountd": "mountd", "nfsv4.exportd": "exportd"}

// Mountds returns the host's own mountd, and the mountd processes of containers that answer the
// requests of the host's NFS server too. If the host's mountd has workers, own is a worker. It is ""
// if no mountd runs. Mountds scans all processes, because the NFS server does not report them.
func (s Server) Mountds() (own string, rivals []string) {
	all, err := procs.List(os.DirFS(s.proc()))
	if err != nil {
		return "", nil
	}
	var pids, parents []string
	for _, number := range all {
		pid := strconv.Itoa(number)
		// Each network namespace has its own NFS server.
		switch name, parent := s.mountdName(pid); {
		case name == "" || !s.isGenuine(pid, name) || s.differs(pid, "ns/net"):
		case s.differs(pid, "root"):
			rivals = append(rivals, pid)
		default:
			pids, parents = append(pids, pid), append(parents, parent)
		}
	}
	if i := slices.IndexFunc(pids, func(pid string) bool { return !slices.Contains(parents, pid) }); i >= 0 {
		own = pids[i]
	}
	return own, rivals
}

// mountdName returns the program and the parent of a running process that is named like mountd.
// For all other processes, it returns "".
func (s Server) mountdName(pid string) (name, parent string) {
	// Reading stat waits for a process that hangs in execve (do_task_stat in fs/proc/array.c), but comm never waits.
	if comm, err := smallfile.Read(s.proc(pid, "comm")); err == nil && mountdPrograms[strings.TrimSpace(string(comm))] == "" {
		return "", ""
	}
	stat, err := smallfile.Read(s.proc(pid, "stat"))
	if err != nil {
		return "", ""
	}
	for name := range mountdPrograms {
		// In /proc/PID/stat, the state and the parent follow the command name (proc(5)). The states Z
		// (zombie) and X (dead) mean that the process has exited.
		_, rest, _ := strings.Cut(string(stat), " ("+name+") ")
		if f := strings.Fields(rest); len(f) > 1 && f[0] != "Z" && f[0] != "X" {
			return name, f[1]
		}
	}
	return "", ""
}

var unprivileged = regexp.MustCompile(`(?m)^Uid:\s+[1-9]`)

// isGenuine reports whether root runs the named program in a process. Any user can give a process
// that name, and Tarn takes the path of the export table from the process.
func (s Server) isGenuine(pid, name string) bool {
	if status, err := smallfile.Read(s.proc(pid, "status")); err == nil && unprivileged.Match(status) {
		return false
	}
	program, err := readLink(s.proc(pid, "exe"))
	return err != nil || filepath.Base(program) == name // only root can read the link
}

// differs reports whether a link in /proc/PID is known to lead elsewhere than for this process.
func (s Server) differs(pid, link string) bool {
	theirs, err := os.Stat(s.proc(pid, link))
	ours, ourErr := os.Stat(s.proc("self", link))
	return err == nil && ourErr == nil && !os.SameFile(theirs, ours)
}

// readLink reads a link in /proc/PID, also if its file was replaced since.
func readLink(link string) (string, error) {
	target, err := os.Readlink(link)
	return strings.TrimSuffix(target, " (deleted)"), err
}

// mountd is what a running mountd reveals about its settings. nfs.conf can differ, because mountd
// reads that file only at its start. The zero value means that mountd is not running.
type mountd struct {
	pid, section string
	args         mountdArgs
	// files lists the open files. mountd keeps its export table open from the first request on
	// (auth_reload in support/export/auth.c). The list is empty unless the caller is root.
	files []string
	// roots holds the root directory of each thread.
	roots []fs.FileInfo
}

func (s Server) findMountd() mountd {
	pid, _ := s.Mountds()
	return s.inspect(pid)
}

// inspect reads the state of a mountd process. It omits what it cannot read, because the process
// can exit or close a file at any time.
func (s Server) inspect(pid string) mountd {
	if pid == "" {
		return mountd{}
	}
	name, _ := s.mountdName(pid)
	m := mountd{pid: pid, section: mountdPrograms[name]}
	if line, err := smallfile.Read(s.proc(pid, "cmdline")); err == nil {
		m.args = parseMountdArgs(strings.Split(string(line), "\x00")[1:])
	}
	links, err := filepath.Glob(s.proc(pid, "fd/*"))
	threads, threadsErr := filepath.Glob(s.proc(pid, "task/*/root"))
	if errors.Join(err, threadsErr) != nil {
		return m
	}
	for _, link := range links {
		if file, err := readLink(link); err == nil {
			m.files = append(m.files, file)
		}
	}
	for _, link := range threads {
		if root, err := os.Stat(link); err == nil {
			m.roots = append(m.roots, root)
		}
	}
	return m
}

// openFile returns the open file whose path ends with suffix, or "".
func (m mountd) openFile(suffix string) string {
	if i := slices.IndexFunc(m.files, func(file string) bool { return strings.HasSuffix(file, suffix) }); i >= 0 {
		return m.files[i]
	}
	return ""
}

// answers reports whether mountd has the channel of a kernel cache open.
func (m mountd) answers(cache string) bool { return m.openFile("/net/rpc/"+cache+"/channel") != "" }

// mountdArgs holds the options on mountd's command line that concern Tarn. They override
// nfs.conf. Debian's init script and its units before nfs-utils 2 pass RPCMOUNTDOPTS this way.
type mountdArgs struct {
	stateDir   string
	manageGIDs bool
}

// optionsWithValue lists mountd's short options that take a value (utils/mountd/mountd.c).
const optionsWithValue = "dHNopPstTV"

// parseMountdArgs parses a command line like getopt_long(3), which accepts abbreviated long
// options and groups of short ones.
func parseMountdArgs(args []string) mountdArgs {
	var parsed mountdArgs
	for i := 0; i < len(args); i++ {
		var isStateDir, attached bool
		var value string
		if long, isLong := strings.CutPrefix(args[i], "--"); isLong {
			long, value, attached = strings.Cut(long, "=")
			parsed.manageGIDs = parsed.manageGIDs || abbreviates(long, "manage-gids")
			isStateDir = abbreviates(long, "state-directory-path")
		} else if group, isShort := strings.CutPrefix(args[i], "-"); isShort {
			if at := strings.IndexAny(group, optionsWithValue); at >= 0 {
				isStateDir, value, group = group[at] == 's', group[at+1:], group[:at]
			}
			attached = value != ""
			parsed.manageGIDs = parsed.manageGIDs || strings.Contains(group, "g")
		}
		if isStateDir && !attached && i+1 < len(args) {
			i++
			value = args[i]
		}
		if isStateDir {
			parsed.stateDir = value
		}
	}
	return parsed
}

func abbreviates(given, option string) bool { return given != "" && strings.HasPrefix(option, given) }
