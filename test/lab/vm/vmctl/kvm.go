package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const probeTime = 20 * time.Second

// kvmWorks reports whether the image's kernel boots under KVM, which can hang even if
// /dev/kvm exists. The result is cached until the host reboots. dir holds temporary files.
func kvmWorks(s setup, dir string) bool {
	f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		return false
	}
	f.Close()
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return false
	}
	path := filepath.Join(s.cache, "kvm-"+filepath.Base(s.image))
	question := strings.TrimSpace(string(boot)) + " "
	if known, err := os.ReadFile(path); err == nil {
		if answer, ok := strings.CutPrefix(string(known), question); ok {
			return answer == "yes"
		}
	}
	works := probe(s, filepath.Join(dir, "probe"))
	answer := "no"
	if works {
		answer = "yes"
	}
	// Write atomically, because two runners may probe at once.
	temp, err := os.CreateTemp(s.cache, "vm-kvm-*")
	if err != nil {
		return works
	}
	temp.WriteString(question + answer)
	temp.Close()
	os.Rename(temp.Name(), path)
	return works
}

// probe reports whether the image's kernel reaches its first process. initrd is the path for
// a temporary initrd.
func probe(s setup, initrd string) bool {
	err := writeInitrd(initrd, filepath.Join(s.image, "initrd"), []cpioFile{
		{"init", 0o755, initrdInit},
		{"tarn", os.ModeDir | 0o755, nil},
		{"tarn/probe", 0o644, nil},
	})
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	args := append(accelerator(true), "-machine", machine, "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-nic", "none", "-smp", "2", "-m", "512", "-kernel", filepath.Join(s.image, "vmlinuz"), "-initrd", initrd,
		"-append", kernelArguments, "-serial", "stdio")
	qemu := exec.CommandContext(ctx, "qemu-system-x86_64", args...)
	qemu.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	out, _ := qemu.Output()
	return strings.Contains(string(out), "TARN-PROBE-ALIVE")
}
