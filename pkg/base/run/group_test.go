package run

import (
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestIsGroupAlive(t *testing.T) {
	if !isGroupAlive(syscall.Getpgrp()) {
		t.Error("the group of this process is dead")
	}
	if isGroupAlive(1 << 30) {
		t.Error("a group that cannot exist lives")
	}
	endGroup(1 << 30) // must return for a group that does not exist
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
	if isGroupAlive(group) {
		t.Error("the group lives")
	}
}
