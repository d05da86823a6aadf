package hasetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// newPool is the pool's name while the setup has imported it. The daemon ignores a pool of that name.
const newPool = "tarn-new-pool"

// startSteps returns the steps that start the units. isNew is true if the cluster does not run here yet.
func (s *setup) startSteps(isNew bool) []step {
	var steps []step
	if !s.exists("/etc/hostid") {
		steps = append(steps, s.command("zgenhostid"))
	}
	// Debian enables this unit. It would import the pool from the disks below DRBD. Other pools are in the cache file.
	if s.exists("/etc/systemd/system/zfs-import.target.wants/zfs-import-scan.service") {
		steps = append(steps, s.command("systemctl", "disable", "--no-reload", "zfs-import-scan"))
	}
	// This unit would start and stop DRBD without Pacemaker, and make a boot wait for the other host.
	if !s.SharedDisks && s.exists("/etc/systemd/system/multi-user.target.wants/drbd.service") {
		if !s.isMember() {
			steps = append(steps, s.command("systemctl", "stop", "drbd"))
		}
		steps = append(steps, s.command("systemctl", "disable", "--no-reload", "drbd"))
	}
	units := []string{"enable", "--no-reload", "tarn", "corosync", "pacemaker"}
	units = append(units, s.upkeepUnits()...)
	if s.WatchdogDevice() != "" {
		units = append(units, "sbd")
	} else if _, err := s.lookPath("sbd"); err == nil {
		steps = append(steps, s.command("systemctl", "disable", "--no-reload", "sbd"))
	}
	steps = append(steps, s.command("systemctl", units...), s.command("systemctl", "daemon-reload"))
	if s.ManagesNFS && !ha.HasPool(os.DirFS(s.root), s.Pool) && isNew {
		steps = append(steps, s.command("systemctl", "stop", "nfs-server", "nfsdcld"))
	} else if !s.ManagesNFS && s.cfg.Serves(volume.NFS) {
		steps = append(steps, s.command("systemctl", "enable", "--now", "nfs-server"))
	}
	if isNew {
		steps = append(steps, s.command("systemctl", "restart", "tarn"))
	}
	// A power loss must not undo the links of the units, or the keys that the user has copied.
	return append(steps, s.command("sync", "--file-system", "/etc", s.cfg.MasterKeyFile), s.command("systemctl", append([]string{"start", "pacemaker"}, s.upkeepUnits()...)...))
}

func (s *setup) lastStep() step {
	last := "Update Pacemaker's configuration, if both hosts are set up."
	if !s.isFirst() {
		last = "Wait for " + s.Peer.Name + ", and give the pool to Pacemaker."
		if !s.SharedDisks {
			last = fmt.Sprintf("Wait for %s, create pool %s unless it exists, and give it to Pacemaker.", s.Peer.Name, s.Pool)
		}
	}
	return step{last, s.join}
}

// awaitCluster waits until Pacemaker answers. With needsPeer, it also waits until this host has the
// cluster's configuration, which a new host receives from the other.
func (s *setup) awaitCluster(ctx context.Context, needsPeer bool) (status pacemaker.Status, err error) {
	err = await(ctx, func() (err error) {
		if status, err = (pacemaker.Client{Runner: s.runner}).Status(ctx); err == nil && status.Options.QuorumPolicy == "" {
			err = errors.New("the cluster is still starting: see `systemctl status pacemaker sbd`") // crm_mon then succeeds, but lists nothing
		} else if err == nil && needsPeer && !s.hasBothHosts(status) {
			err = fmt.Errorf("%s has not joined: start it or run `tarn ha setup` there, and check the firewall for 5405/udp", s.Peer.Name)
		}
		return err
	})
	if err == nil {
		err = s.followLayout(status)
	}
	return status, err
}

// join finishes the setup if this is the second host.
func (s *setup) join(ctx context.Context) error {
	status, err := s.awaitCluster(ctx, !s.isFirst())
	if err == nil && s.exists(newClusterFile) {
		err = atomicfile.Remove(s.path(newClusterFile))
	}
	if err != nil {
		return err
	}
	if !status.HasPool() && !s.SharedDisks {
		if err := s.adjust(ctx); err != nil {
			return err
		}
	}
	s.next = "The cluster is set up. Next: run `tarn ha status --wait`, and then `tarn check` on both hosts."
	switch {
	case !status.HasPool() && s.isFirst():
		s.next = fmt.Sprintf("This host is set up. Unless %[1]s is set up too, copy the keys with this command on %[2]s, and run `tarn ha setup` on %[1]s:\n  %[3]s",
			s.Peer.Name, s.keySource(s.Self), copyCommand(s.Peer))
		return nil
	case !s.hasBothHosts(status):
		// A new timeout must not reach Pacemaker before both watchdogs have it.
		s.next = "This host is set up. Pacemaker's configuration was not updated, because the hosts are not both online."
		return nil
	case !status.HasPool() && !s.SharedDisks:
		if err := s.createPool(ctx); err != nil {
			return err
		}
	}
	cib, err := s.render("cib.xml")
	if err != nil {
		return err
	}
	return pacemaker.Client{Runner: s.runner}.Merge(ctx, cib)
}

// adjust applies DRBD's configuration. It retries after drbdadm's own timeout of five seconds, which a busy host can miss.
func (s *setup) adjust(ctx context.Context) (err error) {
	timeoutErr := await(ctx, func() error {
		if err = s.drbdadm(ctx, "adjust", s.resources()); err != nil && strings.Contains(err.Error(), "did not terminate within") {
			return err
		}
		return nil
	})
	return cmp.Or(timeoutErr, err)
}

func (s *setup) hasBothHosts(status pacemaker.Status) bool {
	return status.HasQuorum() && status.Node(s.Self.Name).IsUp() && status.Node(s.Peer.Name).IsUp()
}

// createPool creates the pool if the replicated devices are empty, and leaves them to Pacemaker. A
// repeated call continues an interrupted one.
func (s *setup) createPool(ctx context.Context) error {
	var volumes drbd.Resource
	err := await(ctx, func() (err error) {
		if volumes, err = drbd.Read(os.DirFS(s.root), s.Volumes()); err == nil && !volumes.IsConnected() {
			err = fmt.Errorf("DRBD has not reached %s: check the firewall for the TCP ports %d to %d, and see `dmesg`", s.Peer.Name, drbdPort, drbdPort+len(s.Layout().Groups())-1)
		}
		return err
	})
	if err != nil {
		return err
	}
	// If either host has data from an earlier cluster, DRBD copies it. Otherwise there is nothing to copy,
	// because ZFS reads only what it has written.
	isNew := true
	for i, v := range volumes {
		if v.Connection == "Connected" && v.Disk == drbd.Inconsistent && v.PeerDisk == drbd.Inconsistent {
			err = errors.Join(err, s.drbdadm(ctx, "new-current-uuid", "--clear-bitmap", s.Layout().Volume(i)))
		} else if v.Disk != drbd.UpToDate || v.PeerDisk != drbd.UpToDate {
			isNew = false
		}
	}
	if err != nil || !isNew {
		return err
	}
	if err := s.drbdadm(ctx, "primary", s.resources()); err != nil {
		return err
	}
	if err := s.fillDevices(ctx); err != nil {
		return err
	}
	// udev reads a device after ZFS has closed it.
	return await(ctx, func() error { return s.drbdadm(ctx, "secondary", s.resources()) })
}

func (s *setup) fillDevices(ctx context.Context) error {
	if !ha.HasPool(os.DirFS(s.root), newPool) {
		devices := drbd.Devices(s.Volumes())
		for _, device := range devices {
			if isEmpty, err := isEmptyDevice(s.path(device)); err != nil || !isEmpty {
				return err // the pool exists
			}
		}
		args := []string{"create", "-t", newPool, "-R", "/run/" + newPool, "-o", "ashift=12", "-O", "compression=on", "-O", trimProperty + "=enable", s.Pool}
		for pair := range slices.Chunk(devices, 2) {
			if len(pair) == 2 {
				args = append(args, "mirror")
			}
			args = append(args, pair...)
		}
		if err := s.do(ctx, "zpool", args...); err != nil {
			return err
		}
	}
	for _, p := range s.cfg.Pools {
		if err := s.do(ctx, "zfs", "create", "-p", newPool+p.Parent[len(s.Pool):]); err != nil {
			return err
		}
	}
	return s.do(ctx, "zpool", "export", newPool)
}
