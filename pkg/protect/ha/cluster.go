// Package ha describes two storage hosts that serve one pool under Pacemaker: the file that they
// share, the timeouts that follow from it, and their state.
//
// No package here elects a host or copies data. DRBD replicates the disks, and Pacemaker decides
// and fences.
package ha

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// File is the path of the cluster's description. It is the same on all machines.
const File = "/etc/tarn/ha.yaml"

// KeyFile holds corosync's key, from which DRBD's secret derives too.
const KeyFile = "/etc/corosync/authkey"

// The values of Cluster.Watchdog that are not a device.
const (
	// Softdog is the kernel's software watchdog.
	Softdog = "softdog"
	// NoWatchdog disables SBD. The user must then give Pacemaker a fence device.
	NoWatchdog = "none"
)

// defaultWatchdog is the first watchdog of a host.
const defaultWatchdog = "/dev/watchdog"

// maxDisks limits the disks of one host.
const maxDisks = 32

// Cluster is the content of File.
type Cluster struct {
	// Pool is the name of the ZFS pool.
	Pool string `yaml:"pool"`
	// Hosts has two entries. The first host creates the keys, and the second creates the pool.
	Hosts []Host `yaml:"hosts"`
	// Witness is the address of the machine that gives the third vote.
	Witness string `yaml:"witness"`
	// SharedDisks is true if both hosts reach the disks of an existing pool, and DRBD is not used.
	SharedDisks bool `yaml:"sharedDisks"`
	// Watchdog is a device, Softdog or NoWatchdog.
	Watchdog string `yaml:"watchdog"`
	// NFSLocks makes the NFS server run only on the active host, with its state in the pool.
	NFSLocks bool `yaml:"nfsLocks"`
	// Timeout is how long a host may be silent before it counts as lost.
	Timeout time.Duration `yaml:"timeout"`
}

// Host is one of the two storage hosts.
type Host struct {
	// Name is the output of `uname -n`, by which DRBD and Pacemaker identify the host.
	Name string `yaml:"name"`
	// Address is where the nodes, the witness and the other host reach this host.
	Address string `yaml:"address"`
	// ReplicationAddress is the address for DRBD. It defaults to Address.
	ReplicationAddress string `yaml:"replicationAddress"`
	// Disks are replicated to the disks at the same positions on the other host.
	Disks []string `yaml:"disks"`
	// ProtectedCache is the user's statement that the write caches of Disks survive a power loss.
	ProtectedCache bool `yaml:"protectedCache"`
}

// Read returns the cluster that a file describes. It returns nil if the file does not exist.
func Read(path string) (*Cluster, error) {
	text, err := input.ReadText(path, config.MaxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c, err := Parse(text)
	if err != nil {
		return nil, fault.New(fault.Invalid, "%s: %w", path, err)
	}
	return c, nil
}

// Parse returns a valid cluster. Its values are safe to write into the configuration of DRBD,
// corosync, systemd and Pacemaker without quoting.
func Parse(text string) (*Cluster, error) {
	c := &Cluster{Watchdog: defaultWatchdog, NFSLocks: true, Timeout: defaultTimeout}
	if err := config.Decode(text, c); err != nil {
		return nil, err
	}
	if err := c.complete(); err != nil {
		return nil, err
	}
	return c, nil
}

var (
	poolName   = lazy.Regexp(`^[A-Za-z][A-Za-z0-9_-]{0,49}$`)
	hostName   = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9.-]{0,63}$`)
	devicePath = lazy.Regexp(`^/dev/[A-Za-z0-9_.:+=/-]{1,120}$`) // DRBD's limit is 128 bytes
)

func invalid(setting, value, want string) error {
	return fmt.Errorf("%s is %q; it must be %s", setting, volume.Printable(value), want)
}

func (c *Cluster) complete() error {
	c.Pool = strings.TrimSpace(c.Pool)
	if err := cmp.Or(completeWatchdog("watchdog", &c.Watchdog), checkPool("pool", c.Pool), checkTimeout("timeout", c.Timeout)); err != nil {
		return err
	}
	if len(c.Hosts) != 2 {
		return fmt.Errorf("hosts has %d entries: list exactly two storage hosts, and put the third machine under witness", len(c.Hosts))
	}
	if err := cmp.Or(c.Hosts[0].complete("hosts.", "hosts.disks"), c.Hosts[1].complete("hosts.", "hosts.disks"), completeAddress("witness", &c.Witness)); err != nil {
		return err
	}
	return cmp.Or(c.checkMachines(), c.checkDisks())
}

func completeWatchdog(setting string, watchdog *string) error {
	*watchdog = strings.TrimSpace(*watchdog)
	if word := input.Word(*watchdog); word == Softdog || word == NoWatchdog {
		*watchdog = word
	} else if !devicePath().MatchString(*watchdog) {
		return invalid(setting, *watchdog, "a device such as /dev/watchdog, softdog, or none if Pacemaker has your own fence device")
	}
	return nil
}

func checkPool(setting, zpool string) error {
	if !poolName().MatchString(zpool) {
		return invalid(setting, zpool, "the name of a ZFS pool: a letter, and up to 49 letters, digits, '-' and '_'")
	}
	return nil
}

func checkTimeout(setting string, d time.Duration) error {
	if d < minTimeout || d > maxTimeout || d%time.Second != 0 {
		return invalid(setting, d.String(), fmt.Sprintf("whole seconds, from %s to %s", minTimeout, maxTimeout))
	}
	return nil
}

// complete validates the host. An error names disksKey for a disk, and puts prefix before any other key.
func (h *Host) complete(prefix, disksKey string) error {
	if h.Name = strings.TrimSpace(h.Name); !hostName().MatchString(h.Name) {
		return invalid(prefix+"name", h.Name, "the output of `uname -n` on that host")
	}
	for i, disk := range h.Disks {
		disk = filepath.Clean(strings.TrimSpace(disk))
		if !devicePath().MatchString(disk) || filepath.Dir(disk) == "/dev" {
			return invalid(disksKey, h.Disks[i], "a name that stays the same after a reboot, such as one in /dev/disk/by-id")
		}
		if slices.Contains(h.Disks[:i], disk) {
			return fmt.Errorf("%s of %s has the disk %s twice: remove one entry", disksKey, h.Name, disk)
		}
		h.Disks[i] = disk
	}
	h.ReplicationAddress = cmp.Or(strings.TrimSpace(h.ReplicationAddress), h.Address)
	return cmp.Or(completeAddress(prefix+"address", &h.Address), completeAddress(prefix+"replicationAddress", &h.ReplicationAddress))
}

func completeAddress(setting string, address *string) error {
	a, err := volume.ParseAddress(strings.Trim(input.Word(*address), "[]"))
	if err != nil || a.Zone() != "" || !a.IsGlobalUnicast() {
		return invalid(setting, *address, "an IP address such as 192.0.2.10, without a port or prefix length")
	}
	*address = a.String()
	return nil
}

// IsIPv6 reports whether an address of a valid cluster is an IPv6 address.
func IsIPv6(address string) bool { return strings.Contains(address, ":") }

func (c *Cluster) checkMachines() error {
	a, b := c.Hosts[0], c.Hosts[1]
	switch {
	case strings.EqualFold(a.Name, b.Name) || a.Address == b.Address:
		return errors.New("the two hosts have the same name or address: give each host its own")
	case a.ReplicationAddress == b.ReplicationAddress:
		return errors.New("the two hosts have the same replicationAddress: give each host its own")
	case slices.Contains([]string{a.Address, b.Address, a.ReplicationAddress, b.ReplicationAddress}, c.Witness):
		return fmt.Errorf("the witness %s is a storage host, and would be lost with that host: use a third machine", c.Witness)
	case IsIPv6(a.Address) != IsIPv6(b.Address):
		return errors.New("one host has an IPv4 address where the other has an IPv6 address: use the same IP version on both")
	case IsIPv6(a.ReplicationAddress) != IsIPv6(b.ReplicationAddress):
		return errors.New("one host has an IPv4 replicationAddress where the other uses IPv6: use the same IP version on both")
	}
	return nil
}

func (c *Cluster) checkDisks() error {
	switch n, other := len(c.Hosts[0].Disks), len(c.Hosts[1].Disks); {
	case c.SharedDisks && n+other > 0:
		return errors.New("sharedDisks is set, but the hosts have disks to replicate: remove one of the two settings")
	case c.SharedDisks:
	case n == 0 || n != other:
		return fmt.Errorf("the hosts have %d and %d disks: list the same number for both, or set sharedDisks if both reach the pool's disks", n, other)
	case n > 1 && n%2 != 0 || n > maxDisks:
		return fmt.Errorf("each host has %d disks: list one disk, or up to %d pairs, which become mirrors", n, maxDisks/2)
	}
	return nil
}

// Pair returns the host with the given name, and the other host.
func (c *Cluster) Pair(name string) (self, peer Host, err error) {
	i := slices.IndexFunc(c.Hosts, func(h Host) bool { return h.Name == name })
	if i < 0 {
		return Host{}, Host{}, fault.New(fault.Invalid, "this machine is named %q, but the hosts in %s are %s and %s: write each name as `uname -n` prints it",
			volume.Printable(name), File, c.Hosts[0].Name, c.Hosts[1].Name)
	}
	return c.Hosts[i], c.Hosts[1-i], nil
}

// Volumes returns the number of DRBD volumes, which is 0 with shared disks.
func (c *Cluster) Volumes() int { return len(c.Hosts[0].Disks) }

// Serves reports whether a configuration has a movable pool in the cluster's ZFS pool.
func (c *Cluster) Serves(cfg config.Config) bool {
	return cfg.HasMovablePools() && slices.ContainsFunc(cfg.Pools, func(p config.Pool) bool { return zfs.PoolOf(p.Parent) == c.Pool })
}

// ManagesNFS reports whether Pacemaker starts and stops the NFS server.
func (c *Cluster) ManagesNFS(cfg config.Config) bool { return c.NFSLocks && cfg.Serves(volume.NFS) }

// NFSStateDir is the mountpoint of the dataset in which the NFS server records its clients.
const NFSStateDir = "/var/lib/tarn-nfs"
