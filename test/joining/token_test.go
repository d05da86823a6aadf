package joining

import (
	"bytes"
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

func TestATokenWorksForOneMachine(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		s.equal("list", r.list(), "a invited, r* joined")
		s.must(a.join(request))
		files, subject := a.files(), a.id.Subject()
		a.stop()
		s.host("a").cannotJoin(request, "already used")
		s.must(a.join(request))
		s.equal("files after a repetition", a.files(), files)
		s.equal("subject after a repetition", a.id.Subject(), subject)
		s.equal("list", r.list(), "a joined, r* joined")
	})
}

func TestATokenExpiresOnBothSides(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a").serveAlone(ownKey)
		request := r.invite(a)
		r.stop()
		s.pass(time.Hour + time.Second)
		r.start()
		a.cannotJoin(request, "expired at 2000-01-01T01:00:00Z, and this machine's clock shows")
		s.equal("units", a.units, "[]")
		request.Token.Expires += 600 // as if the machine's clock were slow
		a.cannotJoin(request, "expired at 2000-01-01T01:00:00Z: create a new one")
		r.add(a)
	})
}

func TestAWrongTokenChangesNothing(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, b := s.router(twoHosts), s.host("a").serveAlone(ownKey), s.host("b")
		other := s.router(twoHosts)
		foreign := other.invite(a)
		other.stop()
		replaced, request := r.invite(a), r.invite(a)
		a.cannotJoin(foreign, "no holder of the token's CA has called")
		a.cannotJoin(replaced, "was replaced")
		b.cannotJoin(request, "the token is for a at 192.0.2.1:9802")
		s.host("x").cannotJoin(request, "check that the token is for this machine's address")
		s.must(a.join(request))
	})
}

func TestAJoinComparesTheClocks(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		for _, skew := range []time.Duration{-30 * year, -61 * time.Minute, 61 * time.Minute, 59 * time.Minute} {
			s.intercept(func(method string, request any, send func() error) error {
				if method == string(machines.Propose) {
					data, format := request.(*wrapperspb.BytesValue), time.RFC3339Nano
					data.Value = bytes.Replace(data.Value, time.Now().AppendFormat(nil, format), time.Now().Add(skew).AppendFormat(nil, format), 1)
				}
				return send()
			})
			if skew.Abs() > time.Hour {
				a.cannotJoin(request, "correct the wrong one")
			}
		}
		s.must(a.join(request))
	})
}

func TestInviteNamesTheMistake(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost + "- {name: p, address: 192.0.2.16, inCluster: true, pools: [{name: vault}]}")
		for want, g := range map[string]authority.Guest{
			"no entry for typo":      {Role: certs.Host, Name: "typo", ValidFor: time.Hour},
			"is in the cluster":      {Role: certs.Host, Name: "p", ValidFor: time.Hour},
			"omit --at":              {Role: certs.Host, Name: "a", Address: "192.0.2.1", ValidFor: time.Hour},
			"RFC 1123":               {Role: certs.Host, Name: "a b", ValidFor: time.Hour},
			"--valid-for is 0s":      {Role: certs.Host, Name: "a"},
			"from 1s to 7d":          {Role: certs.Host, Name: "a", ValidFor: year},
			"must be the IP address": {Role: certs.Node, Name: "n", Address: "n.example", ValidFor: time.Hour},
			"host, node or router":   {Role: certs.Holder, Name: "a", ValidFor: time.Hour},
			"holds the CA":           r.guest(),
		} {
			s.has(errorOf(r.Invite(s.Context(), g)), want)
		}
	})
}

func TestJoinNamesTheMistake(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		for settings, want := range map[string]string{
			oneHost:                     "remove hosts from",
			"mode: node":                "set up as the node",
			"driverName: other.example": "driverName is",
			"polls: []":                 "polls",
			"sharedSettings: " + a.path("deleted.yaml"):                                    "remove that setting and repeat",
			"pools: [{name: tank, parent: tank/csi, addresses: [192.0.2.1]}]\nhostName: b": "has hostName: b",
		} {
			a.configure(settings).cannotJoin(request, want)
		}
		request.Start = false
		s.must(a.configure("").join(request))
		s.equal("units", a.units, "[]")
		a.start().cannotJoin(request, "stop Tarn, and repeat")
	})
}

func TestNamesWithCapitalsAndIPv6Addresses(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.router(`hosts: [{name: NAS.Example, address: "2001:DB8:0::1", pools: [{name: tank}]}]`), s.host("NAS.Example"), s.node("Worker")
		a.address, n.address = "2001:db8::1", "2001:db8::2"
		r.add(a)
		s.must(r.add(n).connect(a))
		r.remove("WORKER")
		s.has(n.connect(a), "was removed")
	})
}

// Each host of a pair stores only its own tokens, and both call a host that does not answer.
func TestAPartnerDoesNotRefuseTheTokenOfTheOtherHolder(t *testing.T) {
	simulate(t, func(s *site) {
		a, c := s.firstHost(withPair), s.host("c")
		a.add(s.host("b"))
		replaced, request := a.invite(c), a.invite(c)
		c.cannotJoin(replaced, "was replaced")
		s.intercept(func(method string, _ any, send func() error) error {
			if method == string(machines.Admit) {
				time.Sleep(syncTime)
			}
			return send()
		})
		s.must(c.join(request))
	})
}

func TestARepeatedJoinIgnoresTheWelcomeForTheInterruptedOne(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		ctx, interrupt := context.WithCancel(s.Context())
		s.intercept(func(method string, _ any, send func() error) error {
			if method == string(machines.Admit) {
				interrupt()
				time.Sleep(5 * time.Second)
			}
			return send()
		})
		s.has(a.joinUntil(ctx, request), "canceled")
		s.must(a.join(request))
		s.must(r.connect(a))
	})
}

func TestAnInterruptedJoinStartsTheDaemonAgain(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(withPair)
		b := a.add(s.host("b"))
		request := a.invite(b)
		a.stop()
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		s.has(b.joinUntil(ctx, request), "deadline")
		s.equal("running", b.cancel != nil, true)
		start := time.Now()
		request.Timeout = 4 * time.Minute
		s.has(b.join(request), "no holder")
		s.equal("pause of a pair's daemon", time.Since(start), 90*time.Second)
	})
}

func TestBothRolesOfAMachineCanBeInvitedAtOnce(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		n := s.node("a")
		n.address = "192.0.2.30"
		r.add(n)
		s.pass(time.Minute)
		first, second := r.invite(a), r.invite(n)
		s.must(a.join(first))
		s.must(n.join(second))
		s.must(n.connect(a))
	})
}
