// Package fakeha builds the texts of DRBD and Pacemaker for a cluster of the hosts a and b.
package fakeha

import (
	"fmt"
	"strings"
)

// Description is a valid /etc/tarn/ha.yaml.
const Description = `pool: tank
hosts:
  - {name: a, address: 192.0.2.10, disks: [/dev/disk/by-id/a0, /dev/disk/by-id/a1]}
  - {name: b, address: 192.0.2.11, disks: [/dev/disk/by-id/b0, /dev/disk/by-id/b1]}
witness: 192.0.2.12
`

// The states of a volume, as /proc/drbd prints them.
const (
	Active      = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----"
	Standby     = "cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate C r-----"
	Suspended   = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---d-"
	Alone       = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/Outdated C r-----"
	SyncSource  = "cs:SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent C r-----"
	CutOff      = "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----"
	BootedAlone = "cs:WFConnection ro:Secondary/Unknown ds:Consistent/DUnknown C r-----"
	SplitBrain  = "cs:StandAlone ro:Primary/Unknown ds:UpToDate/Outdated   r-----"
	New         = "cs:Connected ro:Secondary/Secondary ds:Inconsistent/Inconsistent C r-----"
)

// Proc returns /proc/drbd with two volumes. One state applies to both. Each has 1 MiB out of sync.
func Proc(states ...string) string {
	text := "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 19D914EA50F713FCCE48607 \n"
	for minor := range 2 {
		text += fmt.Sprintf("%2d: %s\n    ns:0 nr:0 dw:0 dr:0 al:8 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:1024\n", minor, states[minor%len(states)])
	}
	return text
}

// Pacemaker is the state of a cluster. The zero value is a healthy cluster whose pool is stopped.
type Pacemaker struct {
	// Active is the host with the pool. Lost is not fenced yet, and Off is.
	Active, Lost, Off string
	// Left has stopped Pacemaker in order, and Joining has not. corosync runs on both.
	Left, Joining string
	// Stale is marked as stale, and Banned is banned by a move.
	Stale, Banned                            string
	NoQuorum, NoFencing, NoPool, FenceDevice bool
	StopAll, JoinedDisks, BrokenFenceDevice  bool
}

// XML returns the output of crm_mon.
func (p Pacemaker) XML() []byte {
	var text strings.Builder
	add := func(condition bool, format string, args ...any) {
		if condition {
			fmt.Fprintf(&text, format, args...)
		}
	}
	add(true, `<pacemaker-result><summary><current_dc present="true" with_quorum="%t"/><cluster_options stonith-enabled="%t" no-quorum-policy="stop" stop-all-resources="%t"/></summary><nodes>`, !p.NoQuorum, !p.NoFencing, p.StopAll)
	for _, host := range []string{"a", "b"} {
		add(true, `<node name=%q online="%t" standby="false" pending="%t" expected_up="%t" unclean="%t"/>`,
			host, host != p.Lost && host != p.Off, host == p.Left || host == p.Joining, host != p.Left && host != p.Off, host == p.Lost)
	}
	add(true, `</nodes><resources>`)
	add(p.FenceDevice, `<resource id="bmc" resource_agent="stonith:fence_ipmilan" role="Started"/>`)
	add(p.BrokenFenceDevice, `<resource id="pdu" resource_agent="stonith:fence_apc" role="Stopped"/>`)
	add(p.JoinedDisks, `<clone id="tarn-disks"><resource id="tarn-drbd" resource_agent="ocf:linbit:drbd"/></clone>`)
	add(!p.NoPool && p.Active == "", `<resource id="tarn-pool" resource_agent="ocf:tarn:pool" role="Stopped" failed="false"/>`)
	add(p.Active != "", `<resource id="tarn-pool" resource_agent="ocf:tarn:pool" role="Started" failed="false"><node name=%q/></resource>`, p.Active)
	add(true, `</resources><bans>`)
	add(p.Stale != "", `<ban id="tarn-stale-%s" resource="tarn-disks" node=%[1]q/>`, p.Stale)
	add(p.Banned != "", `<ban id="cli-ban-tarn-pool-on-%s" resource="tarn-pool" node=%[1]q/>`, p.Banned)
	add(true, `</bans></pacemaker-result>`)
	return []byte(text.String())
}
