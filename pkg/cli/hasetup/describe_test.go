package hasetup

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

const listOfHosts = `mode: controller
hosts:
- {name: a, address: 192.0.2.10, pools: [{name: tank}], failover: {disks: [/dev/disk/by-id/a0, /dev/disk/by-id/a1], witness: 192.0.2.12}}
- {name: b, address: 192.0.2.11, pools: [{name: tank}], failover: {disks: [/dev/disk/by-id/b0, /dev/disk/by-id/b1]}}
`

func TestTheListDescribesThePair(t *testing.T) {
	m := newMachine(t, "a")
	m.description = ""
	if _, err := m.setUp(); err == nil || !strings.Contains(err.Error(), "lacks the setting failover") {
		t.Errorf("a host without any description gets %v", err)
	}
	m.write(config.DefaultFile, listOfHosts)
	if out := m.mustSetUp(); !strings.Contains(out, "tarn machines invite b") {
		t.Errorf("the setup lacks the next step:\n%s", out)
	}
	for _, c := range []struct {
		name, old, new       string
		isApplied, isRefused bool
	}{
		{name: "a default is spelled out", old: "witness:", new: "timeout: 5s, witness:"},
		{name: "the running cluster needs the old value", old: "witness:", new: "timeout: 9s, witness:", isRefused: true},
		{name: "the list is invalid", old: "192.0.2.12", new: "192.0.2.11", isRefused: true},
		{name: "a disk is replaced", old: "b1", new: "b2", isApplied: true},
	} {
		before := m.read(ha.File)
		m.write(config.DefaultFile, strings.Replace(listOfHosts, c.old, c.new, 1))
		if _, err := m.setUp(); (err != nil) != c.isRefused || (m.read(ha.File) != before) != c.isApplied {
			t.Errorf("%s: got %v, and this file:\n%s", c.name, err, m.read(ha.File))
		}
		cfg := config.Default()
		cfg.HostName = m.name
		m.must(cfg.Read(m.root + config.DefaultFile))
		m.must(cfg.Complete())
		applied, err := ha.Read(m.root + ha.File)
		if m.must(err); (applied.CheckListed(cfg) != nil) != c.isRefused {
			t.Errorf("%s: the comparison gives %v", c.name, applied.CheckListed(cfg))
		}
	}
}
