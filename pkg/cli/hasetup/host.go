package hasetup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

const (
	witnessPort = "5403"
	agentDir    = "/usr/lib/ocf/resource.d"
)

// plainPath matches a path that needs no quotes in a unit or in a handler of DRBD.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9_./+-]+$`)

// checkHost returns all reasons why this host cannot join the cluster.
func (s *setup) checkHost(ctx context.Context) error {
	problems := []error{s.checkPrograms(), s.checkExports(), s.checkWatchdog()}
	fail := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	for _, address := range []string{s.Self.Address, s.Self.ReplicationAddress} {
		if !s.hasAddress(address) {
			fail("%s does not have the address %s: correct the list of hosts", s.Self.Name, address)
			break
		}
	}
	if address := net.JoinHostPort(s.Witness, witnessPort); !s.isMember() && !s.answers(ctx, address) {
		fail("the witness does not answer at %s: run `systemctl enable --now corosync-qnetd` there, and check the firewall", address)
	}
	if !s.isMember() && ha.HasPool(os.DirFS(s.root), s.Pool) {
		if s.SharedDisks {
			fail("pool %[1]s is imported, but only Pacemaker may import it from now on: run `tarn pool drain %[1]s` and `zpool export %[1]s`", s.Pool)
		} else {
			fail("this host already has a pool named %s, and the setup creates a new pool on empty disks: choose another name", s.Pool)
		}
	}
	if !s.SharedDisks {
		_, err := drbd.Read(os.DirFS(s.root), s.Volumes())
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

func (s *setup) checkPrograms() error {
	var missing []string
	for _, p := range []struct {
		tool, name string
		needed     bool
	}{
		{"zpool", "zfsutils-linux", true}, {"drbdadm", "drbd-utils", !s.SharedDisks}, {"pacemakerd", "pacemaker", true},
		{"crm_mon", "pacemaker-cli-utils", true}, {"corosync", "corosync", true}, {"corosync-qdevice", "corosync-qdevice", true},
		{"sbd", "sbd", s.WatchdogDevice() != ""}, {"nfsdcld", "nfs-kernel-server", s.ManagesNFS},
	} {
		if _, err := s.lookPath(p.tool); err != nil && p.needed {
			missing = append(missing, p.name)
		}
	}
	switch {
	case len(missing) > 0:
		return fmt.Errorf("programs are missing: run `apt install %s`", strings.Join(missing, " "))
	case !s.exists(agentDir + "/tarn/pool"):
		return fmt.Errorf("the resource agent %s/tarn/pool is missing: install Tarn's package", agentDir)
	case !s.SharedDisks && !s.exists(agentDir+"/tarn/disks"):
		return fmt.Errorf("the resource agent %s/tarn/disks is missing: install Tarn's package", agentDir)
	case !plainPath.MatchString(s.Program):
		return fmt.Errorf("the path %q of this program has special characters: install Tarn's package", s.Program)
	}
	return nil
}

var (
	exportLine = regexp.MustCompile(`(?m)^\s*[^#\s]`)
	tarnExport = regexp.MustCompile(`^tarn-.{8}-`)
)

// checkExports refuses to take over an NFS server that has other users, because it stops on the
// standby host.
func (s *setup) checkExports() error {
	if !s.ManagesNFS {
		return nil
	}
	files, err := filepath.Glob(s.path("/etc/exports.d/*.exports"))
	if err != nil {
		return err
	}
	for _, file := range append(files, s.path("/etc/exports")) {
		text, err := readIfExists(file)
		if err != nil {
			return err
		}
		if exportLine.MatchString(text) && !tarnExport.MatchString(filepath.Base(file)) {
			return fmt.Errorf("%s has exports, which would stop whenever the pool is on the other host: remove them, or set `nfsLocks: false`", file)
		}
	}
	return nil
}
