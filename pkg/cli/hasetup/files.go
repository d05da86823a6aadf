package hasetup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

const (
	header       = "# Written by `tarn ha setup` from " + ha.File + ", and replaced when it runs again.\n"
	corosyncFile = "/etc/corosync/corosync.conf"
	unitDir      = "/etc/systemd/system/"
	cibDir       = "/var/lib/pacemaker/cib"
)

// file is a file that the setup owns.
type file struct {
	path, template string
	// wanted is false if the file must not exist.
	wanted bool
	// isLive is true if the file may change while the cluster runs.
	isLive bool
}

func (f file) live() file {
	f.isLive = true
	return f
}

func unitFile(unit string, wanted bool) file {
	return file{unitDir + unit, unit, wanted, true}
}

func dropIn(unit string, wanted bool) file {
	return file{unitDir + unit + ".d/tarn.conf", unit, wanted, false}
}

func (s *setup) drbdFile() string { return s.Layout().File() }

// files returns corosync's file last, because that file marks the host as a member.
func (s *setup) files() []file {
	sbd := "/etc/default/sbd"
	if s.exists("/etc/sysconfig/sbd") {
		sbd = "/etc/sysconfig/sbd"
	}
	// DRBD reads the names of the disks only when it attaches them.
	main := file{s.drbdFile(), "drbd-include.res", !s.SharedDisks, true}
	if s.Joined {
		main.template = "drbd.res"
	}
	return []file{
		{drbd.SplitFile, "drbd.res", !s.SharedDisks && !s.Joined, true},
		main,
		{sbd, "sbd", s.WatchdogDevice() != "", false},
		{"/etc/udev/rules.d/60-tarn-softdog.rules", "softdog.rules", s.Watchdog == ha.Softdog, false},
		{unitDir + "sbd.service.d/tarn-driver.conf", "watchdog-driver.conf", s.WatchdogDriver != "", true},
		unitFile(cacheUnit, s.disablesCaches()),
		unitFile("tarn-ha-verify.service", !s.SharedDisks),
		unitFile(verifyTimer, !s.SharedDisks),
		dropIn("sbd.service", s.WatchdogDevice() != ""),
		dropIn("corosync.service", s.WatchdogDevice() != "").live(),
		dropIn("pacemaker.service", true).live(),
		dropIn("nfs-server.service", s.ManagesNFS),
		dropIn("nfsdcld.service", s.ManagesNFS),
		{corosyncFile, "corosync.conf", true, false},
	}
}

func readIfExists(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(raw), err
}

func (s *setup) write(name, text string, mode fs.FileMode) error {
	return errors.Join(atomicfile.MkdirAll(filepath.Dir(s.path(name)), 0o755), atomicfile.Replace(s.path(name), []byte(text), mode))
}

// isMember reports whether an earlier run has written corosync's configuration.
func (s *setup) isMember() bool {
	text, err := readIfExists(s.path(corosyncFile))
	return err == nil && strings.HasPrefix(text, header) // fileSteps reports the error
}

// isRunning reports whether this host takes part in the cluster now.
func (s *setup) isRunning(ctx context.Context) bool {
	return s.isMember() && s.do(ctx, "systemctl", "is-active", "--quiet", "corosync") == nil
}

// fileSteps returns the steps that bring the files up to date.
func (s *setup) fileSteps(ctx context.Context) ([]step, error) {
	var steps []step
	var changed []string
	for _, f := range s.files() {
		old, err := readIfExists(s.path(f.path))
		if err != nil {
			return nil, err
		}
		text, err := s.render(f.template)
		if err != nil {
			return nil, err
		}
		mode := fs.FileMode(0o644)
		if f.path == s.drbdFile() || f.path == drbd.SplitFile && s.isMember() {
			if err := s.checkSameVolumes(old); err != nil {
				return nil, err
			}
		}
		if f.template == "drbd.res" {
			mode = 0o600 // it has the secret
		}
		switch {
		case f.wanted && old != header+text:
			steps = append(steps, step{"Write " + f.path + ".", func(context.Context) error { return s.write(f.path, header+text, mode) }})
		case !f.wanted && strings.HasPrefix(old, header):
			steps = append(steps, step{"Remove " + f.path + ".", func(context.Context) error { return atomicfile.Remove(s.path(f.path)) }})
		default:
			continue
		}
		if s.rewritten = append(s.rewritten, f.template); !f.isLive {
			changed = append(changed, f.path)
		}
	}
	if !s.isMember() {
		first, err := s.replaceSampleCluster()
		return append(first, steps...), err
	}
	if len(changed) == 0 {
		return steps, nil
	}
	cib, err := readIfExists(s.path(cibDir + "/cib.xml"))
	if s.isRunning(ctx) || reliesOnWatchdog.MatchString(cib) {
		return nil, fmt.Errorf(`cannot change %s while the cluster relies on the old settings: follow "Change a setting" in docs/high-availability.md`, strings.Join(changed, ", "))
	}
	return steps, err
}

// reliesOnWatchdog matches a configuration with which Pacemaker exits if SBD is off, or if SBD's timeout
// has become longer than its own (pcmk__valid_sbd_timeout in lib/common/watchdog.c).
var reliesOnWatchdog = regexp.MustCompile(`name="stonith-watchdog-timeout" value="[1-9]`)

func (s *setup) checkSameVolumes(old string) error {
	if n := strings.Count(old, "meta-disk") / 2; n > 0 && n != s.Volumes() {
		return fmt.Errorf("the pool was set up with %d disks on each host, and their number cannot change: to grow the pool, replace its disks with larger ones", n)
	}
	return nil
}

var ringAddress = regexp.MustCompile(`(?m)^\s*(?:ring\d_addr|bindnetaddr):\s*(\S+)`)

// replaceSampleCluster returns the steps that end the cluster of one node, which Debian's packages
// start. It refuses any other cluster.
func (s *setup) replaceSampleCluster() ([]step, error) {
	corosync, corosyncErr := readIfExists(s.path(corosyncFile))
	cib, cibErr := readIfExists(s.path(cibDir + "/cib.xml"))
	if err := errors.Join(corosyncErr, cibErr); err != nil {
		return nil, err
	}
	isRemote := func(match []string) bool { return match[1] != "127.0.0.1" }
	if slices.ContainsFunc(ringAddress.FindAllStringSubmatch(corosync, -1), isRemote) || strings.Contains(cib, "<primitive") {
		return nil, fmt.Errorf("this host belongs to another cluster, as %s or %s shows: use a host without a cluster, or add ocf:tarn:pool to that cluster by hand", corosyncFile, cibDir)
	}
	steps := []step{s.command("systemctl", "stop", "pacemaker", "corosync"), {"Remove Pacemaker's empty configuration from " + cibDir + ".", func(context.Context) error {
		files, err := filepath.Glob(s.path(cibDir + "/cib*"))
		for _, f := range files {
			err = errors.Join(err, os.Remove(f))
		}
		return err
	}}}
	return steps, nil
}
