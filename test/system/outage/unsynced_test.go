//go:build vm

package outage

import "github.com/tarn-csi/tarn/test/lab"

// This file tests writes that a disk has confirmed before its host crashes, and that the node syncs only afterwards.

// unsyncedWrite also has a disk with sync=standard, whose loss shows that the crash came before any flush.
func (p *pair) unsyncedWrite() {
	safe, fast := p.Create("u-safe", "iscsi"), p.Create("u-fast", "iscsi")
	p.Storage.Sh("zfs set sync=standard tank/csi/u-fast")
	file := func(v *lab.Volume) string { return "/mnt/" + v.Name + "/target/log" }
	for _, v := range []*lab.Volume{safe, fast} {
		p.Up(v)
		p.Node.Sh("mount -o remount,noinit_itable,commit=3600 /mnt/" + v.Name + "/staging") // a journal commit would flush
	}
	p.WriteUnsynced(file(safe), file(fast))
	p.Storage.Kill()
	p.bootStorage()
	p.WantAfterSync(file(safe), "new")
	p.WantAfterSync(file(fast), "old")
	for _, v := range []*lab.Volume{safe, fast} {
		p.Down(v)
		p.Remove(v)
	}
	p.LeftNothing()
}
