package joining

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

func TestARenamedHostJoins(t *testing.T) {
	renamed := strings.Replace(oneHost, "name: a", "name: nas", 1)
	for _, line := range []string{"", "hostName: nas\n", "hostName: a\n"} {
		simulate(t, func(s *site) {
			r := s.router(oneHost)
			a, n := r.add(s.host("a")), r.add(s.node("n"))
			own, key := a.read("tarn.yaml")+"\n", a.read("master.key")
			a.volumes, a.name = inUse, "nas"
			s.has(r.announce(renamed).Problem(), "run `tarn machines invite nas`")
			request := r.invite(a)
			if a.write("tarn.yaml", own+line); line == "hostName: a\n" {
				a.cannotJoin(request, "delete that line and repeat")
				a.write("tarn.yaml", own)
			}
			s.must(a.join(request))
			s.equal("name and key", a.start().config.HostName+a.read("master.key"), "nas"+key)
			r.remove("a")
			s.pass(syncTime)
			s.must(errors.Join(r.Problem(), n.connect(a)))
		})
	}
}

func TestARenameMustBeUnambiguous(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{oneHost, strings.Replace(oneHost, "name: a", "name: nas", 1) + "- {name: a, address: 192.0.2.9, pools: [{name: tank}]}", "delete the old name from hosts"},
		{oneHost, strings.NewReplacer("name: a", "name: nas", "tank", "vault").Replace(oneHost), "keep its pools"},
		{withPair, strings.Replace(withPair, "name: a", "name: nas", 1), "Pacemaker and DRBD"},
	} {
		simulate(t, func(s *site) {
			r := s.router(c.before)
			a := r.add(s.host("a"))
			a.name = "nas"
			a.cannotJoin(r.announce(c.after).invite(a), c.want)
		})
	}
}

func TestARenamedNodeFollowsTheAdvice(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(oneHost)
		n := a.add(s.node("n"))
		n.name = "worker"
		request := a.invite(n)
		n.cannotJoin(request, "set nodeName: worker and repeat")
		n.write("tarn.yaml", n.read("tarn.yaml")+"\nnodeName: worker")
		n.cannotJoin(request, "delete that file")
		s.must(os.Remove(n.path("node.key")))
		s.must(n.join(request))
		a.remove("n")
		s.must(n.connect(a))
	})
}

func TestANodeReportsThatTheOnlyHostHasMoved(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(oneHost)
		n := a.add(s.node("n"))
		a.address = "192.0.2.50"
		a.announce(strings.Replace(oneHost, "192.0.2.1", a.address, 1))
		s.pass(4 * time.Minute)
		s.must(n.settings.Problem())
		s.pass(2 * time.Minute)
		s.has(n.settings.Problem(), "n has reached no storage host at 192.0.2.1:9806")
		s.has(n.settings.Problem(), "`tarn machines invite n --role node --at ADDRESS`")
		s.has(a.add(n).config.Hosts, a.address)
		s.pass(6 * time.Minute)
		s.must(errors.Join(n.settings.Problem(), n.connect(a)))
	})
}
