package hasetup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

var moduleName = regexp.MustCompile(`^\w[\w-]*$`)

// checkWatchdog returns nil if SBD can use the watchdog, without which Pacemaker does not start. It also
// sets WatchdogDriver. It never opens the device, which would start the timer.
func (s *setup) checkWatchdog() error {
	if s.Watchdog == ha.NoWatchdog || s.Watchdog == ha.Softdog {
		return nil
	}
	device, err := filepath.EvalSymlinks(s.path(s.Watchdog))
	if err != nil {
		return fmt.Errorf("the watchdog %s does not exist: enable the hardware's watchdog and load its driver, or set `watchdog: softdog`", s.Watchdog)
	}
	name := watchdogName(device)
	class := s.path("/sys/class/watchdog/" + name)
	if module, err := os.Readlink(class + "/device/driver/module"); err == nil && moduleName.MatchString(filepath.Base(module)) {
		s.WatchdogDriver = filepath.Base(module)
	} else if identity, err := os.ReadFile(class + "/identity"); err == nil && string(identity) == "Software Watchdog\n" {
		s.WatchdogDriver = ha.Softdog
	} else if !s.exists("/sys/class/watchdog/"+name) && s.exists("/sys/module/ipmi_watchdog") { // this driver has no entry in the class
		s.WatchdogDriver = "ipmi_watchdog"
	}
	pids, err := procs.List(os.DirFS(s.path("/proc")))
	for _, pid := range pids {
		dir := s.path("/proc/" + strconv.Itoa(pid))
		if !hasWatchdog(dir, name) {
			continue
		}
		if program, err := os.ReadFile(dir + "/comm"); err == nil && string(program) != "sbd\n" {
			return fmt.Errorf("the watchdog %s is in use by %q: disable that service, or RuntimeWatchdogSec if it is systemd", s.Watchdog, strings.TrimSpace(string(program)))
		}
	}
	if procs.IsGone(err) {
		return nil
	}
	return err
}

// hasWatchdog reports whether the process with this directory has the named watchdog open.
func hasWatchdog(dir, name string) bool {
	files, err := filepath.Glob(dir + "/fd/*")
	return err == nil && slices.ContainsFunc(files, func(file string) bool {
		target, err := os.Readlink(file) // a process can exit at any time
		return err == nil && filepath.Dir(target) == "/dev" && watchdogName(target) == name
	})
}

// watchdogName returns a device's name in /sys/class/watchdog. The first watchdog has two device files.
func watchdogName(device string) string {
	if name := filepath.Base(device); name != "watchdog" {
		return name
	}
	return "watchdog0"
}
