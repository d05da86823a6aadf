package blockers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

var (
	// exemptCommands stop with the NFS server, or use the pool only briefly.
	exemptCommands = []string{"nfsdcld", "rpc.mountd", "systemd-udevd", "(udev-worker)"}
	exemptCgroups  = regexp.MustCompile(`(?m)/(tarn|tarn-spare|systemd-udevd)\.service(/|$)`)

	// statLine matches the command, state and flags in /proc/PID/stat.
	statLine = regexp.MustCompile(`(?s)^\d+ \((.*)\) (\S)(?: \S+){5} (\d+) `)
)

// candidate is a process that is not exempt. task is the directory of a live thread in /proc.
type candidate struct {
	Blocker
	task string
}

// isGone reports whether err means that a process or file disappeared during the scan.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

// processes inspects the processes in parallel, so that the timeouts of hung processes do not add up.
func (s *scan) processes() ([]Blocker, error) {
	candidates, err := s.candidates()
	found, errs := make([]Blocker, len(candidates)), make([]error, len(candidates))
	var group sync.WaitGroup
	for i, c := range candidates {
		group.Go(func() {
			path, err := bounded(s.timeout, func() (string, error) { return s.usedPath(c.task) })
			if err == nil {
				found[i] = Blocker{c.PID, c.Name, path}
			} else if !isGone(err) {
				errs[i] = fmt.Errorf("cannot inspect %s (PID %d): %w", c.Name, c.PID, err)
			}
		})
	}
	group.Wait()
	return slices.DeleteFunc(found, func(b Blocker) bool { return b.Path == "" }), errors.Join(append(errs, err)...)
}

// candidates also indexes the mounts of the processes.
func (s *scan) candidates() ([]candidate, error) {
	entries, err := os.ReadDir(s.proc)
	errs := []error{err}
	var all []candidate
	seen := map[[2]string]bool{}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == 1 || pid == s.self {
			continue
		}
		c, err := s.candidate(pid)
		if c != nil {
			all = append(all, *c)
			err = s.indexNamespace(c.task, seen)
		}
		// Opening mountinfo fails with EINVAL while a process exits.
		if err != nil && !isGone(err) && !errors.Is(err, unix.EINVAL) {
			errs = append(errs, fmt.Errorf("cannot inspect PID %d: %w", pid, err))
		}
	}
	return all, errors.Join(errs...)
}

// candidate returns nil for a process that is exempt or dead.
func (s *scan) candidate(pid int) (*candidate, error) {
	const kernelThread = 0x200000 // PF_KTHREAD
	task := strconv.Itoa(pid)
	// Reading stat waits for a process that hangs in execve.
	stat, err := bounded(s.timeout, func() ([]byte, error) { return s.read(task, "stat") })
	if err != nil {
		return nil, err
	}
	fields := statLine.FindStringSubmatch(string(stat))
	if fields == nil {
		return nil, fmt.Errorf("cannot parse stat: %q", stat)
	}
	blocker := Blocker{PID: pid, Name: fields[1]}
	flags, err := strconv.ParseUint(fields[3], 10, 64)
	if err != nil || flags&kernelThread != 0 || slices.Contains(exemptCommands, blocker.Name) {
		return nil, err
	}
	if cgroups, err := s.read(task, "cgroup"); err != nil || exemptCgroups.Match(cgroups) {
		return nil, err
	}
	if fields[2] != "Z" {
		return &candidate{blocker, task}, nil
	}
	// Other threads can outlive the first.
	threads, err := os.ReadDir(filepath.Join(s.proc, task, "task"))
	for _, thread := range threads {
		if thread.Name() != task {
			return &candidate{blocker, filepath.Join(task, "task", thread.Name())}, err
		}
	}
	return nil, err
}

// indexNamespace reads one table for each namespace and root, because a chroot hides mounts.
func (s *scan) indexNamespace(task string, seen map[[2]string]bool) error {
	namespace, namespaceErr := os.Readlink(filepath.Join(s.proc, task, "ns/mnt"))
	root, rootErr := os.Readlink(filepath.Join(s.proc, task, "root"))
	key := [2]string{namespace, root}
	if err := errors.Join(namespaceErr, rootErr); err != nil || seen[key] {
		return err
	}
	table, err := s.readTable(task)
	s.index(table)
	seen[key] = err == nil
	return err
}

// usedPath returns a file of the pool that the task uses, or "".
func (s *scan) usedPath(task string) (string, error) {
	files, err := os.ReadDir(filepath.Join(s.proc, task, "fd"))
	if err != nil {
		return "", err
	}
	links := []string{"cwd", "root", "exe"}
	for _, f := range files {
		links = append(links, "fd/"+f.Name())
	}
	for _, name := range links {
		if path, err := s.linkedPath(filepath.Join(s.proc, task, name)); path != "" || err != nil && !isGone(err) {
			return path, err
		}
	}
	return s.mappedPath(task)
}

// linkedPath returns the target of a link in /proc if it belongs to the pool, or "".
func (s *scan) linkedPath(link string) (string, error) {
	target, err := os.Readlink(link)
	if err != nil || !filepath.IsAbs(target) {
		return "", err
	}
	id, err := s.mountID(link)
	if err != nil {
		return "", err
	}
	m := s.byID[id]
	inPool, err := s.isPoolMount(m)
	if m != nil && (m.FSType == "devtmpfs" || m.FSType == "tmpfs") { // Elsewhere, stat can block.
		inPool, err = s.isPoolNode(link)
	}
	if !inPool {
		return "", err
	}
	return target, nil
}

// mappedPath returns a file of the pool that the task has mapped, or "".
func (s *scan) mappedPath(task string) (string, error) {
	maps, err := s.read(task, "maps")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(maps)) {
		fields := strings.SplitN(line, " ", 6)
		if len(fields) < 6 || fields[3] == "00:00" {
			continue
		}
		var major, minor uint32
		if _, err := fmt.Sscanf(fields[3], "%x:%x", &major, &minor); err != nil {
			return "", fmt.Errorf("cannot parse mapping %q: %w", line, err)
		}
		m, path := s.byDevice[unix.Mkdev(major, minor)], strings.TrimSpace(fields[5])
		inPool, err := s.isPoolMount(m)
		if m != nil && m.FSType == "devtmpfs" && strings.HasPrefix(path, "/dev/zd") {
			inPool, err = s.isPoolNode(path)
		}
		if inPool || err != nil {
			return path, err
		}
	}
	return "", nil
}
