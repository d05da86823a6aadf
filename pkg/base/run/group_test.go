package run

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestIsGroupAlive(t *testing.T) {
	if !isGroupAlive("/proc", syscall.Getpgrp()) {
		t.Error("the group of this process is dead")
	}
	if isGroupAlive("/proc", 1<<30) {
		t.Error("a group that cannot exist lives")
	}
	endGroup(1 << 30) // must return for a group that does not exist
}

// Reading the stat of an unrelated process can hang. This one would pass for a member if it were read.
func TestIsGroupAliveReadsNoStatOfAnotherGroup(t *testing.T) {
	const pgid = 1 << 30
	procDir := t.TempDir()
	process := filepath.Join(procDir, strconv.Itoa(os.Getpid()))
	stat := fmt.Appendf(nil, "%d (backup) D 1 %d", os.Getpid(), pgid)
	if err := errors.Join(os.Mkdir(process, 0o700), os.WriteFile(process+"/stat", stat, 0o600)); err != nil {
		t.Fatal(err)
	}
	if isGroupAlive(procDir, pgid) {
		t.Error("the stat of a process in another group was read")
	}
}

// As PID 1 in a container, the driver inherits the children of killed processes.
func TestEndGroupReapsMembersThatAreOurs(t *testing.T) {
	cmd := exec.Command("sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	endGroup(cmd.Process.Pid)
	if err := syscall.Kill(cmd.Process.Pid, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the member is still there: %v", err)
		_ = cmd.Wait()
	}
	_ = cmd.Process.Release()
}

// PID 1 in a container may never reap zombies.
func TestEndGroupDoesNotWaitForAZombie(t *testing.T) {
	parent := exec.Command("sh", "-c", `setsid sh -c 'echo $$; exec sleep 600 >&-' & exec sleep 600 >&-`)
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	defer parent.Wait()
	defer parent.Process.Kill()
	buf := make([]byte, 32)
	n, err := out.Read(buf)
	if err != nil {
		t.Fatal(err)
	}
	group, err := strconv.Atoi(strings.TrimSpace(string(buf[:n])))
	if err != nil {
		t.Fatal(err)
	}
	endGroup(group)
	if isGroupAlive("/proc", group) {
		t.Error("the group lives")
	}
}
