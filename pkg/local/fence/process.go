package fence

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// process is a PID.
type process int

// sandboxCommand is the process that keeps a pod's namespaces. It gets no volumes.
const sandboxCommand = "pause"

// podCgroup matches the UID in the cgroup of a pod. The kubelet's systemd driver writes underscores.
var podCgroup = regexp.MustCompile(`pod([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})`)

func (p process) dir() string { return "/proc/" + strconv.Itoa(int(p)) }

// read returns a file of the process, or "" after its exit.
func (p process) read(file string) string {
	content, _ := os.ReadFile(p.dir() + "/" + file)
	return strings.TrimSpace(string(content))
}

func (p process) command() string { return p.read("comm") }

func (p process) podUID() string {
	if match := podCgroup.FindStringSubmatch(p.read("cgroup")); match != nil {
		return strings.ReplaceAll(match[1], "_", "-")
	}
	return ""
}

// pod returns NAMESPACE/NAME from the kubelet's directory for logs, or else the UID. It returns "" outside a pod.
func (p process) pod() string {
	uid := p.podUID()
	if dirs, _ := filepath.Glob("/var/log/pods/*_*_" + uid); uid != "" && len(dirs) > 0 { // The pattern is valid.
		return strings.Replace(strings.TrimSuffix(filepath.Base(dirs[0]), "_"+uid), "_", "/", 1)
	}
	return uid
}

// String returns a description such as "postgres (PID 812) of pod shop/db-0".
func (p process) String() string {
	text := fmt.Sprintf("%s (PID %d)", volume.Printable(p.command()), int(p))
	if pod := p.pod(); pod != "" {
		return text + " of pod " + pod
	}
	return text
}

// describe names one process of each pod, and all other processes.
func describe(users []process) (names []string) {
	seen := map[string]bool{}
	for _, p := range users {
		if uid := p.podUID(); uid == "" || !seen[uid] {
			names, seen[uid] = append(names, p.String()), true
		}
	}
	return names
}

// liveTask returns the directory of a thread that runs a program, because other threads can outlive the first.
// It returns fs.ErrNotExist for a zombie and for a thread of the kernel.
func (p process) liveTask() (string, error) {
	if _, err := os.Readlink(p.dir() + "/exe"); !isGone(err) {
		return p.dir(), err
	}
	threads, err := os.ReadDir(p.dir() + "/task")
	for _, thread := range threads {
		if _, err := os.Readlink("/proc/" + thread.Name() + "/exe"); !isGone(err) {
			return "/proc/" + thread.Name(), err
		}
	}
	return "", cmp.Or(err, fs.ErrNotExist)
}

// killIf pins the process before the check, because the kernel may have reused its PID.
func (p process) killIf(check func(process) (bool, error)) (isKilled bool, err error) {
	fd, err := unix.PidfdOpen(int(p), 0)
	if err != nil {
		return false, err
	}
	if isKilled, err = check(p); isKilled {
		err = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
	}
	return isKilled, errors.Join(err, unix.Close(fd))
}
