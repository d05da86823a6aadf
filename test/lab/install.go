//go:build vm

package lab

import (
	"fmt"
	"path/filepath"
	"strings"
)

// RootFile returns the path of a guest's root disk.
func (c *Cluster) RootFile(g *Guest) string { return filepath.Join(c.Dir, g.Name+".root") }

// DiskFile returns the path of one of a guest's data disks.
func (c *Cluster) DiskFile(g *Guest, disk int) string {
	return filepath.Join(c.Dir, fmt.Sprint(g.Name, ".", disk))
}

// WriteRoot gives a stopped guest a new root disk, on which some units are masked.
func (c *Cluster) WriteRoot(g *Guest, units string) {
	Output(c.T, "", "cp", "--sparse=always", c.EmptyRoot, c.RootFile(g))
	Output(c.T, masks(units), "/usr/sbin/debugfs", "-w", "-f", "-", c.RootFile(g))
}

// masks returns the commands for debugfs(8) that mask some units, and others that only slow down an
// emulated machine.
func masks(units string) string {
	commands := "mkdir /etc/systemd/system-generators\n"
	for unit := range strings.FieldsSeq(units + " systemd-logind.service multipathd.service multipathd.socket lvm2-monitor.service logd.service blk-availability.service" +
		" systemd-networkd.service systemd-networkd.socket systemd-networkd-wait-online.service") {
		commands += "symlink /etc/systemd/system/" + unit + " /dev/null\n"
	}
	for name := range strings.FieldsSeq("sysv getty gpt-auto cryptsetup veritysetup integritysetup hibernate-resume debug run rc-local system-update") {
		commands += "symlink /etc/systemd/system-generators/systemd-" + name + "-generator /dev/null\n"
	}
	return commands
}

// AwaitBoot is a script that accepts failed units.
const AwaitBoot = "systemctl is-system-running --wait || true\n"

// packageFile matches the package that `make failover` has built.
const packageFile = "build/failover/tarn_*.deb"

// InstallPackage is a script that installs this version of Tarn, and keeps the configuration.
const InstallPackage = "dpkg --no-triggers --force-confold --install " + packageFile

// InstallTarn is a script that prepares a new machine.
const InstallTarn = AwaitBoot + InstallPackage + `
echo InitiatorName=$(iscsi-iname) >/etc/iscsi/initiatorname.iscsi
zgenhostid -f $(hostname | md5sum | cut -c 1-8)
echo 'ACTION=="add", SUBSYSTEM=="net", KERNEL=="e*", ATTR{mtu}="9000"' >/etc/udev/rules.d/90-jumbo-frames.rules
echo 9000 >/sys/class/net/e*/mtu
sync --file-system /etc
`

// Install boots three empty machines, and gives them the package.
func (c *Cluster) Install() {
	c.BootAll(c.Guests()...)
	c.OnEach(c.Installer, c.Guests()...)
}
