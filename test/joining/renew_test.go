package joining

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

func TestMachinesWorkAfterYearsAndThenRenew(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a, n := r.add(s.host("a")), r.add(s.node("n"))
		for _, years := range []time.Duration{1, 9} {
			s.stop()
			s.pass(years*year + time.Hour)
			s.must(n.start().connect(a.start()))
			r.start()
			s.pass(syncTime)
			s.equal("years left", []int{r.yearsLeft(), a.yearsLeft(), n.yearsLeft()}, "[10 10 10]")
		}
		s.equal("restarts", a.restarts.Load()+n.restarts.Load(), 0)

		s.stop()
		s.pass(11 * year)
		a.start()
		r.start()
		s.pass(syncTime)
		s.must(r.connect(a))
		s.has(n.start().connect(a), "expired")
		s.must(r.add(n).connect(a))
	})
}

func TestAClockThatWasAheadLeavesNoDamage(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	boot := func(s *site) (r, a, n *machine) {
		r, a, n = s.machine(certs.Router, "r"), s.host("a"), s.node("n")
		r.dir, a.dir, n.dir = dirs[0], dirs[1], dirs[2]
		return r, a, n
	}
	simulate(t, func(s *site) {
		s.pass(20 * year)
		r, a, n := boot(s)
		r.announce(oneHost).add(a.configure(""))
		r.add(r.add(n.configure("")))
	})
	simulate(t, func(s *site) {
		r, a, n := boot(s)
		s.must(n.start().connect(a.start()))
		r.announce(twoHosts).remove("n")
		s.has(n.connect(a), "was removed")
		s.equal("hosts", len(a.start().config.Hosts), 2)
	})
}

func TestACertificateFromASlowClockIsRefused(t *testing.T) {
	simulate(t, func(s *site) {
		r, n := s.router(oneHost), s.node("n").announce(oneHost)
		r.stop()
		s.has(n.id.Enroll(func(publicKey []byte) (g machines.Grant, err error) {
			text, err := r.Pods().Issue(s.Context(), n.role, n.name, publicKey, false)
			s.must(errors.Join(err, json.Unmarshal(text, &g)))
			s.pass(30 * year)
			return g, nil
		}), "correct the clock")
	})
}

func TestTheSettingsOfTheLastStartedHolderWin(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a, q := r.add(s.host("a")), s.machine(certs.Router, "q")
		q.write("authority.json", string(r.save()))
		s.pass(time.Second)
		q.announce(twoHosts)
		s.pass(syncTime)
		s.equal("restarts", a.restarts.Load(), 1)
		s.has(r.list(), "b not joined")
	})
}

func TestAHostFollowsItsNewAddress(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a, _, n := r.add(s.host("a")), r.add(s.host("b")), r.add(s.node("n"))
		a.address = "192.0.2.50"
		s.has(n.connect(a.start()), "not 192.0.2.50")
		r.announce(strings.Replace(twoHosts, "192.0.2.1", a.address, 1))
		s.pass(syncTime)
		s.must(n.connect(a))
		s.has(n.start().config.Hosts, a.address)
	})
}

func TestChangedSettingsRestartOnce(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a, n := r.add(s.host("a")), r.add(s.node("n"))
		for _, step := range [][2]string{
			{oneHost, "[0 0]"},
			{oneHost + "- {name: c, address: 192.0.2.3, pools: [{name: other}]}", "[0 1]"},
			{twoHosts, "[1 1]"},
		} {
			r.announce(step[0])
			s.pass(syncTime)
			a.start()
			n.start()
			s.pass(syncTime)
			s.equal("restarts for "+step[0], []int32{a.restarts.Swap(0), n.restarts.Swap(0)}, step[1])
		}
		s.has(a.read("shared.yaml"), `sharedCertificates: "false"`) // 0.6.0 would otherwise accept them again
	})
}

func TestAHostRefusesSettingsThatCutOffItsVolumes(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		before := a.files()
		for list, want := range map[string]string{
			oneHost + "driverName: other.example":                          "driverName is",
			strings.Replace(oneHost, "tank", "typo", 1):                    `hosts drops pool "tank"`,
			strings.Replace(oneHost, "tank", "tank, parent: tank/typo", 1): `hosts drops pool "tank"`,
			strings.Replace(oneHost, "tank", "tank, chap: none", 1):        `hosts drops pool "tank"`,
		} {
			s.has(r.announce(list).Problem(), "a keeps its previous settings: "+want)
			s.has(r.list(), "a outdated")
		}
		s.has(r.announce(strings.Replace(oneHost, "name: a", "name: b", 1)).list(), "a is no longer in hosts")
		s.must(r.announce(oneHost).Problem())
		s.equal("files", a.files(), before)
		s.equal("restarts", a.restarts.Load(), 0)
		s.must(r.announce(strings.Replace(oneHost, "tank", "next", 1) + "retiredPools: [tank]").Problem())
	})
}
