//go:build vm

package lab

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

const failoverPage = "docs/high-availability.md"

// DisksPerHost is the number of DRBD disks in the manual's example.
const DisksPerHost = 2

// These units are masked.
const (
	NotOnHosts   = "corosync-qnetd.service iscsid.service iscsid.socket open-iscsi.service"
	notOnTheNode = "corosync.service pacemaker.service drbd.service nfs-server.service zfs.target zfs-import.target"
)

// FailoverCluster is a cluster with systemd and Pacemaker that follows failoverPage. The node is also the witness.
type FailoverCluster struct {
	Cluster
	// Bursts holds the path of each run of ./burst, and the number of its acknowledged records.
	Bursts []string
}

// NewFailoverCluster creates the disks of the three machines, and boots none.
func NewFailoverCluster(t *testing.T, disksOfHost int) *FailoverCluster {
	t.Helper()
	dir := t.TempDir()
	setup := filepath.Join(dir, "setup")
	c := &FailoverCluster{Cluster: Cluster{Dir: dir, Installer: InstallTarn, hasDRBD: disksOfHost > 0}}
	machine := func(name, id string, disks int) *Guest {
		g := NewGuest(t, name, "--coarse-time", "--share", setup, "--net", dir+":"+id)
		g.Flags = append(g.Flags, "--root", c.RootFile(g))
		for disk := range disks {
			g.Flags = append(g.Flags, "--disk", c.DiskFile(g, disk)+":384M")
		}
		return g
	}
	c.First, c.Second = machine("host-a", "1", disksOfHost), machine("host-b", "3", disksOfHost)
	c.Trio = &Trio{Standby: c.Second, Pair: Pair{T: t, NodeID: "node-1@" + NodeAddress, Storage: c.First, Node: machine("node", "2", 0)}}
	c.AdaptNames()
	text, err := os.ReadFile(filepath.Join(c.Node.Tree, failoverPage))
	if err = errors.Join(err, os.Mkdir(setup, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.Page = markdown.Parse(string(text))
	// The guests have no network, so the page's packages are part of their root disk.
	var packages []string
	for _, line := range c.Lines("set-up", 0)[:2] {
		_, names, _ := strings.Cut(line, "apt install -y ")
		packages = append(packages, strings.Fields(names)...)
	}
	c.EmptyRoot = c.Node.Cached("systemd-root", packages...)
	c.WriteRoot(c.First, NotOnHosts)
	c.WriteRoot(c.Second, NotOnHosts)
	c.WriteRoot(c.Node, notOnTheNode)
	return c
}

// Describe adapts the page's description of a pair, in a list of hosts or in ha.yaml.
// TARN_HA_TIMEOUT sets the cluster's timeout. TARN_CACHES=on leaves the volatile caches on.
func (c *FailoverCluster) Describe(lines []string) string {
	text := strings.Join(lines, "\n")
	replace := func(key, with string) { text = regexp.MustCompile(`(?m)^( *)`+key+`:.*`).ReplaceAllString(text, with) }
	replace("witness", "$0\n${1}watchdog: softdog\n${1}timeout: "+cmp.Or(os.Getenv("TARN_HA_TIMEOUT"), "10s"))
	replace("router", "")
	if !c.hasDRBD {
		replace("disks", "${1}sharedDisks: true")
	} else if os.Getenv("TARN_CACHES") == "on" {
		replace("disks", "$0\n${1}protectedCache: true")
	}
	return text
}

// HostList returns the pair's list of hosts.
func (c *FailoverCluster) HostList() string { return c.Describe(c.Lines("set-up", 1)) }

// SetUp follows the page's steps without Kubernetes. The second host gets its KMS from the join.
func (c *FailoverCluster) SetUp() {
	c.First.Sh(StartKMS)
	c.First.Write(ConfigFile, "mode: controller", KMSSetting, HTTPSetting, diskSettings+c.HostList())
	c.Second.Write(ConfigFile, HTTPSetting)
	c.Follow(c.First, "set-up-without-kubernetes", 0)
}

// Settle waits until both hosts have the pool's data, and finds the active host.
func (c *Cluster) Settle(g *Guest) {
	c.T.Helper()
	if c.hasDRBD { // this costs an emulated machine much less than the status
		c.Eventually(g, "[[ $(</proc/drbd) =~ (Primary.*UpToDate/UpToDate.*){2} ]]")
	}
	status := c.Eventually(g, "tarn ha status --json")
	if strings.Trim(Field(c.T, status, "active"), `"`) != c.Storage.Name {
		c.Storage, c.Standby = c.Standby, c.Storage
	}
	if HasPool(c.Standby) {
		c.T.Fatal("both hosts have the pool")
	}
}

// HasPool reports whether a host has imported the pool tank.
func HasPool(g *Guest) bool {
	g.T.Helper()
	return g.Sh("[ ! -d /proc/spl/kstat/zfs/tank ] || echo imported") != ""
}

// Move makes the standby active.
func (c *FailoverCluster) Move() {
	c.T.Helper()
	c.Settle(c.Storage)
	c.Storage.Sh("tarn ha move")
	c.Settle(c.Storage)
}

// Rejoin boots a host, and waits until it has caught up by itself.
func (c *FailoverCluster) Rejoin(g *Guest) {
	c.T.Helper()
	other := c.Storage
	if g == other {
		other = c.Standby
	}
	g.Boot()
	c.Settle(other)
	c.Undisturbed()
}

// TakesOver waits until the standby serves the writers.
func (c *FailoverCluster) TakesOver() {
	c.T.Helper()
	c.Storage, c.Standby = c.Standby, c.Storage
	c.Eventually(c.Storage, "crm_mon -1r | grep \"tarn-pool.*Started $(hostname)\"")
	c.Undisturbed()
}
