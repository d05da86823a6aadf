//go:build vm

package outage

import (
	"github.com/tarn-csi/tarn/test/lab"
)

// reboot reboots the storage host while a node writes. The exports must be restored
// automatically, and open files must keep working.
func (p *pair) reboot() {
	volumes := []*lab.Volume{p.Create("r-nfs", "nfs"), p.Create("r-iscsi", "iscsi")}
	for _, v := range volumes {
		p.Up(v)
		p.work(v)
	}
	p.progress(volumes...)
	if held := p.Node.Sh("cat /sys/class/iscsi_session/session*/recovery_tmo"); held != "3600" {
		p.T.Errorf("the node's disk waits for %s s, want an hour", held)
	}
	before := p.exportsOf(volumes...)

	p.Storage.Stop() // with everything published
	p.bootStorage()
	if after := p.exportsOf(volumes...); after != before {
		p.T.Errorf("the exports are not what they were\nbefore:\n%s\nafter:\n%s", before, after)
	}
	p.progress(volumes...)
	p.endWork(volumes...)
	for _, v := range volumes {
		p.Down(v)
		p.Remove(v)
	}
	p.LeftNothing()
}
