//go:build vm

package machines

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
	c.names = strings.NewReplacer("storage-1", c.first.name, "storage-2", c.second.name,
		"192.0.2.10", storageAddress, "192.0.2.11", secondAddress, "192.0.2.12", nodeAddress,
		"ata-DISK-1", "virtio-disk0", "ata-DISK-2", "virtio-disk1", "ata-DISK-3", "virtio-disk0", "ata-DISK-4", "virtio-disk1")
	text, err := os.ReadFile(filepath.Join(c.node.root, failoverPage))
	if err = errors.Join(err, os.Mkdir(setup, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.page = markdown.Parse(string(text))
	// The guests have no network, so the page's packages are part of their root disk.
	var packages []string
	for _, line := range slices.Concat(c.lines("on-the-witness", 0), c.lines("on-the-first-host", 0)) {
		if names, isInstall := strings.CutPrefix(line, "apt install "); isInstall {
			packages = append(packages, strings.Fields(names)...)
		}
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

// lines returns the nth block of a section of the page.
func (c *cluster) lines(section string, n int) []string {
	c.t.Helper()
	blocks := slices.DeleteFunc(slices.Clone(c.page.Blocks), func(b markdown.Block) bool { return c.page.Headings[b.Section-1] != section })
	if n >= len(blocks) {
		c.t.Fatalf("the section %s has only %d blocks", section, len(blocks))
	}
	return strings.Split(c.names.Replace(strings.TrimSpace(blocks[n].Text)), "\n")
}

// standIns replaces the commands of the page that need a network. A reboot ends a guest.
const standIns = `apt() { [[ $1 = install && $2 != ./* ]] || ` + installPackage + `; }
ssh() { cat >/mnt/setup/copied.tar; sync -f /mnt/setup; }
reboot() { systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot; }
`

// follow runs a block of the page, and answers each question with yes.
func (c *cluster) follow(g *guest, section string, n int) {
	c.t.Helper()
	for _, line := range c.lines(section, n) {
		if line == "tarn ha status --wait" {
			c.settle(g)
			continue
		}
		began := time.Now()
		out := g.sh(standIns + "{ " + line + "; } <<<yes | tee /dev/stderr")
		c.t.Logf("%s: %s (%s)\n%s", g.name, line, time.Since(began).Round(time.Second), out)
	}
}

// awaitBoot is a script that accepts failed units.
const awaitBoot = "systemctl is-system-running --wait || true\n"

// packageFile matches the package that `make failover` has built.
const packageFile = "build/failover/tarn_*.deb"

const installPackage = "dpkg --no-triggers --install " + packageFile

// installTarn is a script that prepares a new machine.
const installTarn = awaitBoot + installPackage + `
install -m 644 /mnt/setup/ha.yaml /etc/tarn
zgenhostid -f $(hostname | md5sum | cut -c 1-8)
echo 'ACTION=="add", SUBSYSTEM=="net", KERNEL=="e*", ATTR{mtu}="9000"' >/etc/udev/rules.d/90-jumbo-frames.rules
echo 9000 >/sys/class/net/e*/mtu
sync --file-system /etc
`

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

// describe completes the lines of the cluster's description.
// TARN_HA_TIMEOUT sets the cluster's timeout. TARN_CACHES=on leaves the volatile caches on.
func (c *cluster) describe(lines []string) string {
	description := strings.Join(lines, "\n") + "\nwatchdog: softdog\ntimeout: " + cmp.Or(os.Getenv("TARN_HA_TIMEOUT"), "10s") + "\n"
	if os.Getenv("TARN_CACHES") == "on" {
		description = strings.ReplaceAll(description, "    disks:", "    protectedCache: true\n    disks:")
	}
	return description
}

// install boots three empty machines, and gives them the package and the lines of the cluster's description.
func (c *cluster) install(lines []string) {
	if err := os.WriteFile(filepath.Join(c.dir, "setup", "ha.yaml"), []byte(c.describe(lines)), 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.bootAll(c.guests()...)
	c.onEach(c.installer, c.guests()...)
}

// setUp follows the page's steps for each machine.
func (c *cluster) setUp() {
	c.follow(c.node, "on-the-witness", 0)

	c.first.sh(`tarn kms rotate --key-file /etc/tarn/kms.keys; cp /etc/tarn/kms.keys /mnt/setup; sync -f /mnt/setup
printf '%s\n' 'kms: [{name: local, endpoint: /run/tarn/kms.sock, timeout: 30s}]' 'httpAddress: 9805' >>/etc/tarn/tarn.yaml`)
	c.second.sh("install -m 600 /mnt/setup/kms.keys /etc/tarn")
	c.onEach("systemctl enable --now tarn-kms", c.first, c.second)
	c.follow(c.first, "on-the-first-host", 0)
	c.second.sh("tar -C / -xf /mnt/setup/copied.tar")
	c.follow(c.second, "on-the-second-host", 0)
}

// equipNode gives the node its keys, and starts the workload there.
func (c *cluster) equipNode() {
	c.first.sh("tarn key node-1 --output /mnt/setup/node.key; mkdir /mnt/setup/certs; cp -r /var/lib/tarn/certs/node /mnt/setup/certs; sync -f /mnt/setup")
	c.node.sh("echo GenerateName=yes >/etc/iscsi/initiatorname.iscsi; systemctl start iscsid; modprobe nfs; install -D -m 600 /mnt/setup/node.key /var/lib/tarn/node.key")
	c.startWorkload()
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
		c.equipNode()
		c.startNode(followingNode)
		c.useVolumes()
	}, scenarios)
}

func (c *cluster) playScenarios(setUp func(), scenarios []scenario) {
	t := c.t
	inspect := func(t *testing.T) {
		if t.Failed() {
			c.diagnose()
			c.keepGuests()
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

func (c *cluster) keepGuests() {
	if os.Getenv("TARN_KEEP") == "" {
		return
	}
	mark := filepath.Join(c.dir, "keep")
	c.node.must(os.WriteFile(mark, nil, 0o600))
	fmt.Printf("the guests keep running for an hour, or until you remove %s\n", mark)
	poll.Within(time.Hour).Until(c.t, "the removal of "+mark, func() bool {
		_, err := os.Stat(mark)
		return err != nil
	})
}

// eventually repeats a script until it succeeds, and returns its output.
func (c *cluster) eventually(g *guest, script string) string {
	c.t.Helper()
	var out string
	poll.Within(patience).Every(5*time.Second).Retry(c.t, g.name+": "+script, func() (err error) {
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

// diagnose logs the state of all machines after a failure.
func (c *cluster) diagnose() {
	for _, g := range c.guests() {
		out, err := g.try("set +e; cat /proc/drbd; crm_mon -1rf; journalctl --no-pager -n 80; [ -d /run/systemd/system ] || dmesg | tail -n 30; true")
		c.t.Logf("--- %s: %v\n%s", g.name, err, out)
	}
}
