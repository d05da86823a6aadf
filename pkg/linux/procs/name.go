package procs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// podCgroup matches the UID in the cgroup of a pod. The kubelet's systemd driver writes underscores.
var podCgroup = regexp.MustCompile(`pod([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})`)

// Command returns the name of a process's program, or "" after its exit. Unlike cmdline and stat, the file comm
// never waits for the process.
func (r Reader) Command(pid int) string {
	content, _ := os.ReadFile(r.dirOf(pid) + "/comm")
	return strings.TrimSpace(string(content))
}

// Cgroups returns the content of a process's file cgroup.
func (r Reader) Cgroups(pid int) ([]byte, error) {
	// All these files wait for the same lock (proc_cgroup_show in kernel/cgroup/cgroup.c), so they share one timeout.
	return bounded(r, r.Dir+"/*/cgroup", func() ([]byte, error) { return os.ReadFile(r.dirOf(pid) + "/cgroup") })
}

// PodUID returns the UID of a process's pod, or "".
func (r Reader) PodUID(pid int) (string, error) {
	cgroups, err := r.Cgroups(pid)
	if match := podCgroup.FindSubmatch(cgroups); match != nil {
		return strings.ReplaceAll(string(match[1]), "_", "-"), nil
	}
	return "", err
}

// Describe returns a text such as "postgres (PID 812) of pod shop/db-0". It omits what it cannot read.
func (r Reader) Describe(pid int) string {
	text := fmt.Sprintf("%s (PID %d)", volume.Printable(r.Command(pid)), pid)
	uid, err := r.PodUID(pid)
	if err != nil || uid == "" {
		return text
	}
	// The kubelet's directory for logs has the pod's namespace and name.
	if dirs, _ := filepath.Glob("/var/log/pods/*_*_" + uid); len(dirs) > 0 { // The pattern is valid.
		return text + " of pod " + strings.Replace(strings.TrimSuffix(filepath.Base(dirs[0]), "_"+uid), "_", "/", 1)
	}
	return text + " of pod " + uid
}
