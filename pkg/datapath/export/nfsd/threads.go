package nfsd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// AdvisedThreads is the number of server threads that Tarn advises. A synchronous write occupies a
// thread until the pool's disks have stored it, so the threads limit the writes of all pods together.
const AdvisedThreads = 32

// minCPUsForAdvice excludes small hosts, whose CPUs limit the server before its threads do.
const minCPUsForAdvice = 4

// defaultThreads holds the defaults of rpc.nfsd(8), which depend on its version.
var defaultThreads = []string{"8", "16"}

// NeedsMoreThreads reports whether the server should get AdvisedThreads. It returns false if the
// administrator has chosen a number.
func (s Settings) NeedsMoreThreads() bool {
	if s.Conf.Get("nfsd", "threads").File != "" {
		return false
	}
	if running, err := s.server.Threads(); err == nil && running != "0" && !slices.Contains(defaultThreads, running) {
		return false
	}
	cpus, _ := filepath.Glob(filepath.Join(s.server.Root, "sys/devices/system/cpu/cpu[0-9]*")) // the pattern is valid
	return len(cpus) >= minCPUsForAdvice
}

// SetThreads changes the number of threads without interrupting a client (nfsd(7)). It does
// nothing to a stopped server, which the change would start.
func (s Server) SetThreads(n int) error {
	if running, err := s.Threads(); errors.Is(err, fs.ErrNotExist) || running == "0" {
		return nil
	}
	return os.WriteFile(s.proc("fs/nfsd/threads"), []byte(strconv.Itoa(n)+"\n"), 0)
}
