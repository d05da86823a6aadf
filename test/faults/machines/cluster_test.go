//go:build vm

package machines

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/docs/markdown"
	"github.com/tarn-csi/tarn/test/poll"
	"github.com/tarn-csi/tarn/test/vm"
)

const failoverPage = "docs/high-availability.md"

// patience limits a wait for the cluster.
const patience = 15 * time.Minute

const disksPerHost = 2

// These units are masked.
const (
	notOnHosts   = "corosync-qnetd.service iscsid.service iscsid.socket open-iscsi.service"
	notOnTheNode = "corosync.service pacemaker.service drbd.service nfs-server.service zfs.target zfs-import.target"
)

// cluster is a trio with systemd that follows failoverPage. The node is also the witness. The storage
// host of the pair is the active host.
type cluster struct {
	moveTest
	dir           string
	first, second *guest
	page          markdown.Doc
	// emptyRoot is the root disk of a new machine.
	emptyRoot string
	// names adapts the page's examples to the guests.
	names   *strings.Replacer
	hasDRBD bool
	// installer is the script that prepares a new machine.
	installer string
	// bursts holds the path of each burst, and the number of its acknowledged records.
	bursts []string
}

// describeCluster creates the disks of the three machines, and boots none.
func describeCluster(t *testing.T, disksOfHost int) *cluster {
	t.Helper()
	dir := t.TempDir()
	setup := filepath.Join(dir, "setup")
	c := &cluster{dir: dir, installer: installTarn, hasDRBD: disksOfHost > 0}
	machine := func(name, id string, disks int) *guest {
		g := newGuest(t, name, "--coarse-time", "--share", setup, "--net", dir+":"+id)
		g.flags = append(g.flags, "--root", c.rootFile(g))
		for disk := range disks {
			g.flags = append(g.flags, "--disk", c.diskFile(g, disk)+":384M")
		}
		return g
	}
	c.first, c.second = machine("host-a", "1", disksOfHost), machine("host-b", "3", disksOfHost)
	c.trio = &trio{standby: c.second, pair: pair{t: t, nodeID: "node-1@" + nodeAddress, storage: c.first, node: machine("node", "2", 0)}}
	c.adaptNames()
	text, err := os.ReadFile(filepath.Join(c.node.root, failoverPage))
	if err = errors.Join(err, os.Mkdir(setup, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.page = markdown.Parse(string(text))
	// The guests have no network, so the page's packages are part of their root disk.
	var packages []string
	for _, line := range c.lines("set-up", 0)[:2] {
		_, names, _ := strings.Cut(line, "apt install -y ")
		packages = append(packages, strings.Fields(names)...)
	}
	c.emptyRoot = c.node.cached("systemd-root", packages...)
	c.writeRoot(c.first, notOnHosts)
	c.writeRoot(c.second, notOnHosts)
	c.writeRoot(c.node, notOnTheNode)
	return c
}

func (c *cluster) rootFile(g *guest) string { return filepath.Join(c.dir, g.name+".root") }

func (c *cluster) diskFile(g *guest, disk int) string {
	return filepath.Join(c.dir, fmt.Sprint(g.name, ".", disk))
}

// writeRoot gives a stopped guest a new root disk, on which some units are masked.
func (c *cluster) writeRoot(g *guest, units string) {
	output(c.t, "", "cp", "--sparse=always", c.emptyRoot, c.rootFile(g))
	output(c.t, masks(units), "/usr/sbin/debugfs", "-w", "-f", "-", c.rootFile(g))
}

// masks returns the commands for debugfs(8) that mask some units, and others that only slow down an
// emulated machine.
func masks(units string) string {
	commands := "mkdir /etc/systemd/system-generators\n"
	for _, unit := range strings.Fields(units + " systemd-logind.service multipathd.service multipathd.socket lvm2-monitor.service logd.service blk-availability.service" +
		" systemd-networkd.service systemd-networkd.socket systemd-networkd-wait-online.service") {
		commands += "symlink /etc/systemd/system/" + unit + " /dev/null\n"
	}
	for _, name := range strings.Fields("sysv getty gpt-auto cryptsetup veritysetup integritysetup hibernate-resume debug run rc-local system-update") {
		commands += "symlink /etc/systemd/system-generators/systemd-" + name + "-generator /dev/null\n"
	}
	return commands
}

// output runs a program on this machine.
func output(t *testing.T, stdin, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	c := exec.Command(program, args...)
	c.Stdin, c.Stderr = strings.NewReader(stdin), &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", c, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// awaitBoot is a script that accepts failed units.
const awaitBoot = "systemctl is-system-running --wait || true\n"

// packageFile matches the package that `make failover` has built.
const packageFile = "build/failover/tarn_*.deb"

const installPackage = "dpkg --no-triggers --force-confold --install " + packageFile

// installTarn is a script that prepares a new machine.
const installTarn = awaitBoot + installPackage + `
echo InitiatorName=$(iscsi-iname) >/etc/iscsi/initiatorname.iscsi
zgenhostid -f $(hostname | md5sum | cut -c 1-8)
echo 'ACTION=="add", SUBSYSTEM=="net", KERNEL=="e*", ATTR{mtu}="9000"' >/etc/udev/rules.d/90-jumbo-frames.rules
echo 9000 >/sys/class/net/e*/mtu
sync --file-system /etc
`

const startKMS = "tarn kms rotate --key-file /etc/tarn/kms.keys; systemctl enable --now tarn-kms\n"

const (
	configFile  = "/etc/tarn/tarn.yaml"
	httpSetting = "httpAddress: 9805"
	kmsSetting  = "kms: [{name: local, endpoint: /run/tarn/kms.sock, timeout: 30s}]"
)

// onEach runs a script on several guests at once.
func (c *cluster) onEach(script string, guests ...*guest) {
	c.t.Helper()
	results := make(chan error)
	for _, g := range guests {
		go func() {
			_, err := g.try(script)
			if err != nil {
				err = fmt.Errorf("%s: %w", g.name, err)
			}
			results <- err
		}()
	}
	var err error
	for range guests {
		err = errors.Join(err, <-results)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// describe adapts the page's description of a pair, in a list of hosts or in ha.yaml.
// TARN_HA_TIMEOUT sets the cluster's timeout. TARN_CACHES=on leaves the volatile caches on.
func (c *cluster) describe(lines []string) string {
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

// list returns the pair's list of hosts.
func (c *cluster) list() string { return c.describe(c.lines("set-up", 1)) }

// install boots three empty machines, and gives them the package.
func (c *cluster) install() {
	c.bootAll(c.guests()...)
	c.onEach(c.installer, c.guests()...)
}

// setUp follows the page's steps without Kubernetes. The second host gets its KMS from the join.
func (c *cluster) setUp() {
	c.first.sh(startKMS)
	c.first.write(configFile, "mode: controller", kmsSetting, httpSetting, diskSettings+c.list())
	c.second.write(configFile, httpSetting)
	c.follow(c.first, "set-up-without-kubernetes", 0)
}

// scenario is a subtest that leaves the cluster ready for the next one.
type scenario struct {
	name string
	run  func()
}

// play sets up the cluster, starts the writers, and runs the scenarios.
func (c *cluster) play(setUp func(), scenarios []scenario) {
	c.playScenarios(func() {
		setUp()
		c.inviteNode(c.second)
		c.useVolumes()
	}, scenarios)
}

func (c *cluster) playScenarios(setUp func(), scenarios []scenario) {
	t := c.t
	inspect := func(t *testing.T) {
		if t.Failed() {
			c.diagnose()
			c.keepGuests()
			c.logLastBoots()
		}
	}
	func() {
		defer inspect(t)
		setUp()
	}()
	for _, part := range scenarios {
		if !t.Run(part.name, func(t *testing.T) {
			c.t, c.storage.t, c.standby.t, c.node.t = t, t, t, t
			defer inspect(t)
			part.run()
		}) {
			return // later scenarios would inherit the failure
		}
	}
}

// eventually repeats a script until it succeeds, and returns its output.
func (c *cluster) eventually(g *guest, script string) string {
	c.t.Helper()
	return c.repeat(poll.Within(patience).Every(5*time.Second), g, script)
}

// soon is like eventually, for an event that takes seconds.
func (c *cluster) soon(g *guest, script string) string {
	c.t.Helper()
	return c.repeat(poll.Within(callTimeout).Every(2*time.Second), g, script)
}

func (c *cluster) repeat(poller poll.Poller, g *guest, script string) (out string) {
	c.t.Helper()
	poller.Retry(c.t, g.name+": "+script, func() (err error) {
		if out, err = g.try(script); err == nil || vm.IsGone(err) {
			return poll.Stop(err)
		}
		return fmt.Errorf("%w\n%s", err, out)
	})
	return out
}

// settle waits until both hosts have the pool's data, and finds the active host.
func (c *cluster) settle(g *guest) {
	c.t.Helper()
	if c.hasDRBD { // this costs an emulated machine much less than the status
		c.eventually(g, "[[ $(</proc/drbd) =~ (Primary.*UpToDate/UpToDate.*){2} ]]")
	}
	status := c.eventually(g, "tarn ha status --json")
	if strings.Trim(field(c.t, status, "active"), `"`) != c.storage.name {
		c.storage, c.standby = c.standby, c.storage
	}
	if hasPool(c.standby) {
		c.t.Fatal("both hosts have the pool")
	}
}

// move makes the standby active.
func (c *cluster) move() {
	c.t.Helper()
	c.settle(c.storage)
	c.storage.sh("tarn ha move")
	c.settle(c.storage)
}

// activateFirst gives the pool to the host that has created the CA and has the list.
func (c *cluster) activateFirst() {
	c.t.Helper()
	if c.storage != c.first {
		c.move()
	}
}

func (c *cluster) reboot(g *guest) {
	c.t.Helper()
	g.sh(standIns + "reboot")
	c.awaitReset(g)
	c.rejoin(g)
}

func hasPool(g *guest) bool {
	g.t.Helper()
	return g.sh("[ ! -d /proc/spl/kstat/zfs/tank ] || echo imported") != ""
}

// awaitReset waits until a host has reset itself, which ends the guest.
func (c *cluster) awaitReset(g *guest) {
	c.t.Helper()
	poll.Within(patience).Until(c.t, "the reset of "+g.name, func() bool {
		_, err := g.try("sleep 60")
		return err != nil
	})
	g.kill()
}

// rejoin boots a host, and waits until it has caught up by itself.
func (c *cluster) rejoin(g *guest) {
	c.t.Helper()
	other := c.storage
	if g == other {
		other = c.standby
	}
	g.boot()
	c.settle(other)
	c.undisturbed()
}
