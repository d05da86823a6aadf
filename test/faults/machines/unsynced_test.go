//go:build vm

package machines

// This file tests writes that a disk has confirmed before its host crashes, and that the node syncs only afterwards.

// writeUnsynced writes the word "new" over a synced "old" at each path. Nothing flushes the write within the next hour.
func (p *pair) writeUnsynced(paths ...string) {
	p.t.Helper()
	write := func(word, conversions string) {
		for _, path := range paths {
			p.node.sh("echo " + word + " | dd of=" + path + " bs=4k oflag=direct status=none conv=sync,notrunc" + conversions)
		}
	}
	write("old", ",fsync")
	p.storage.sh("echo 3600 >/sys/module/zfs/parameters/zfs_txg_timeout; zpool sync tank")
	write("new", "")
}

// wantAfterSync syncs a path, which must succeed, and reads its first word from the host.
func (p *pair) wantAfterSync(path, want string) {
	p.t.Helper()
	if got := p.node.sh("sync " + path + "; dd if=" + path + " bs=4k count=1 iflag=direct status=none | tr -d '\\0'"); got != want {
		p.t.Errorf("%s has %q after a crash of the host and a successful sync, want %q", path, got, want)
	}
}

// unsyncedWrite also has a disk with sync=standard, whose loss shows that the crash came before any flush.
func (p *pair) unsyncedWrite() {
	safe, fast := p.create("u-safe", "iscsi"), p.create("u-fast", "iscsi")
	p.storage.sh("zfs set sync=standard tank/csi/u-fast")
	file := func(v *volume) string { return "/mnt/" + v.name + "/target/log" }
	for _, v := range []*volume{safe, fast} {
		p.up(v)
		p.node.sh("mount -o remount,noinit_itable,commit=3600 /mnt/" + v.name + "/staging") // a journal commit would flush
	}
	p.writeUnsynced(file(safe), file(fast))
	p.storage.kill()
	p.bootStorage()
	p.wantAfterSync(file(safe), "new")
	p.wantAfterSync(file(fast), "old")
	for _, v := range []*volume{safe, fast} {
		p.down(v)
		p.remove(v)
	}
	p.leftNothing()
}

// survivesUnsynced runs a crash of the active host after a write to a new raw disk.
func (c *cluster) survivesUnsynced(protocol string, crash func()) {
	v := c.provide(c.storage, "tank", "unsynced", "block", protocol)
	identity := c.identity
	c.identity = c.mountsAndDisks()
	c.writeUnsynced(v.path)
	crash()
	c.wantAfterSync(v.path, "new")
	c.down(v.volume)
	v.on = c.storage
	c.remove(v.volume)
	c.identity = identity
}

func (c *cluster) unsyncedWrite() {
	c.survivesUnsynced(diskProtocol, func() {
		c.storage.kill()
		c.takesOver()
	})
	c.rejoin(c.standby)
}
