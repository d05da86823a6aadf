package run

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"
)

// These constants control how endGroup waits for a process group to exit. The pause between
// checks doubles up to maxGroupPause. Once the pause has reached scanPause, each check
// includes a scan of /proc.
const (
	scanPause     = 16 * time.Millisecond
	maxGroupPause = 128 * time.Millisecond
)

func killGroup(pid int) error {
	err := syscall.Kill(-pid, syscall.SIGKILL)
	if errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}

// endGroup kills the remaining members of a process group and waits until all have exited.
// The wait is needed because a helper such as mount.nfs can take a while to exit after
// SIGKILL. The helper releases its resources only when it exits.
func endGroup(pgid int) {
	for pause := time.Millisecond; killGroup(pgid) == nil; pause = min(2*pause, maxGroupPause) {
		time.Sleep(pause)
		// Skip the slow /proc scan during the first iterations. Usually init reaps the killed
		// processes quickly, and the loop ends without a scan.
		lives := pause < scanPause || isGroupAlive("/proc", pgid)
		reap(pgid)
		if !lives {
			return
		}
	}
}

// reap collects the zombie processes in a process group. This is needed when the driver is
// PID 1 in a container, because the driver then becomes the parent of all orphaned
// processes.
func reap(pgid int) {
	for {
		pid, err := syscall.Wait4(-pgid, nil, syscall.WNOHANG, nil)
		if err != nil && !errors.Is(err, syscall.EINTR) || err == nil && pid == 0 {
			return
		}
	}
}

// isGroupAlive reports whether a process group has a live member. It ignores zombies,
// because they use no resources and might never disappear.
func isGroupAlive(procDir string, pgid int) bool {
	processes, _ := os.ReadDir(procDir)
	for _, p := range processes {
		// Reading stat waits for a process that hangs in execve (do_task_stat in fs/proc/array.c), so skip other groups first.
		if !isInGroup(p.Name(), pgid) {
			continue
		}
		raw, err := os.ReadFile(procDir + "/" + p.Name() + "/stat")
		if err != nil {
			continue // the process has exited
		}
		// Parse the fields after the last ")". The command name before them is in parentheses and
		// can itself contain any character (proc_pid_stat(5)).
		var state string
		var ppid, group int
		_, err = fmt.Fscan(bytes.NewReader(raw[bytes.LastIndexByte(raw, ')')+1:]), &state, &ppid, &group)
		if err == nil && group == pgid && state != "Z" && state != "X" {
			return true
		}
	}
	return false
}

// isInGroup reports whether an entry of /proc is a process of the group.
func isInGroup(entry string, pgid int) bool {
	pid, err := strconv.Atoi(entry)
	if err != nil {
		return false
	}
	group, err := syscall.Getpgid(pid)
	return err == nil && group == pgid
}
