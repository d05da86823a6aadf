//go:build vm

package lab

// WriteUnsynced writes the word "new" over a synced "old" at each path. Nothing flushes the write within the next hour.
func (p *Pair) WriteUnsynced(paths ...string) {
	p.T.Helper()
	write := func(word, conversions string) {
		for _, path := range paths {
			p.Node.Sh("echo " + word + " | dd of=" + path + " bs=4k oflag=direct status=none conv=sync,notrunc" + conversions)
		}
	}
	write("old", ",fsync")
	p.Storage.Sh("echo 3600 >/sys/module/zfs/parameters/zfs_txg_timeout; zpool sync tank")
	write("new", "")
}

// WantAfterSync syncs a path, which must succeed, and reads its first word from the host.
func (p *Pair) WantAfterSync(path, want string) {
	p.T.Helper()
	if got := p.Node.Sh("sync " + path + "; dd if=" + path + " bs=4k count=1 iflag=direct status=none | tr -d '\\0'"); got != want {
		p.T.Errorf("%s has %q after a crash of the host and a successful sync, want %q", path, got, want)
	}
}

// SurvivesUnsynced runs a crash of the active host after a write to a new raw disk.
func (m *Workload) SurvivesUnsynced(protocol string, crash func()) {
	v := m.Provide(m.Storage, "tank", "unsynced", "block", protocol)
	identity := m.Identity
	m.Identity = m.MountsAndDisks()
	m.WriteUnsynced(v.Path)
	crash()
	m.WantAfterSync(v.Path, "new")
	m.Down(v.Volume)
	v.On = m.Storage
	m.Remove(v.Volume)
	m.Identity = identity
}
