//go:build vm

package machines

// sharedPage precedes the sections with the setups that copy their keys and certificates.
const sharedPage = "shared-certificates.md#"

// released is like lines, but reads sharedPage.
func (c *cluster) released(section string, n int) []string {
	c.t.Helper()
	return c.lines(sharedPage+section, n)
}

// setUpReleased sets up a pair from ha.yaml. It gives the node its keys, and starts the workload but not Tarn there.
func (c *cluster) setUpReleased() {
	c.install()
	for _, g := range []*guest{c.node, c.first} {
		g.write("/etc/tarn/ha.yaml", c.describe(c.released("pair-describe-the-hosts", 0)))
	}
	c.follow(c.node, sharedPage+"pair-on-the-witness", 0)
	c.first.sh("echo " + quote(kmsSetting+"\n"+httpSetting) + " >>" + configFile)
	c.first.sh(startKMS + "cp /etc/tarn/kms.keys /mnt/setup; sync -f /mnt/setup")
	c.second.sh("install -m 600 /mnt/setup/kms.keys /etc/tarn; systemctl enable --now tarn-kms")
	c.follow(c.first, sharedPage+"pair-on-the-first-host", 0)
	c.follow(c.second, sharedPage+"pair-on-the-second-host", 0)

	c.first.sh("tarn key node-1 --output /mnt/setup/node.key; mkdir /mnt/setup/certs; cp -r /var/lib/tarn/certs/node /mnt/setup/certs; sync -f /mnt/setup")
	c.node.sh("systemctl start iscsid; modprobe nfs; install -D -m 600 /mnt/setup/node.key /var/lib/tarn/node.key")
	c.startWorkload()
}
