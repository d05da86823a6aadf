package joining

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/join"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// applier answers a proposal.
type applier func(machines.Proposal) (machines.Application, error)

// answer serves a token at the address of the host a. outcome returns "admitted", a refusal or "".
func (s *site) answer(r join.Request, apply applier) (outcome func() string, stop func()) {
	secure, err := r.Token.Server()
	s.must(err)
	l, err := s.listen("192.0.2.1:9802")
	s.must(err)
	var result atomic.Value
	result.Store("")
	server := link.NewServer(secure, quiet.Logger())
	machines.Greet.Handle(server, func(_ context.Context, none machines.None) (machines.None, error) { return none, nil })
	machines.Propose.Handle(server, func(_ context.Context, p machines.Proposal) (machines.Application, error) { return apply(p) })
	machines.Refuse.Handle(server, func(_ context.Context, reason string) (none machines.None, _ error) {
		result.CompareAndSwap("", reason)
		return none, nil
	})
	machines.Admit.Handle(server, func(context.Context, machines.Welcome) (none machines.None, _ error) {
		result.Store("admitted")
		return none, nil
	})
	go server.Serve(l)
	return func() string { return result.Load().(string) }, server.Stop
}

func (s *site) outcomeOf(r join.Request, apply applier) string {
	outcome, stop := s.answer(r, apply)
	defer stop()
	s.pass(syncTime)
	return outcome()
}

func (m *machine) key() certs.Key {
	var identity struct{ Key certs.Key }
	m.s.must(json.Unmarshal([]byte(m.read("identity-"+m.role+".json")), &identity))
	return identity.Key
}

// claiming returns an applier that names a public key, and signs with any key.
func claiming(publicKey []byte, signer certs.Key) applier {
	return func(p machines.Proposal) (machines.Application, error) {
		proof, err := signer.Prove(p.Challenge)
		return machines.Application{PublicKey: publicKey, Proof: proof}, err
	}
}

// withoutProof returns an applier that only names a public key.
func withoutProof(publicKey []byte) applier {
	return func(machines.Proposal) (machines.Application, error) {
		return machines.Application{PublicKey: publicKey}, nil
	}
}

func (s *site) newKey() certs.Key {
	key, err := certs.NewKey()
	s.must(err)
	return key
}

func TestAUsedTokenNeedsThePrivateKey(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		s.must(a.join(request))
		a.stop()
		own := a.key()
		s.has(s.outcomeOf(request, withoutProof(own.Public)), "does not have the private key")
		s.has(s.outcomeOf(request, claiming(own.Public, s.newKey())), "does not have the private key")
		var first atomic.Pointer[machines.Application]
		replay := func(p machines.Proposal) (machines.Application, error) {
			application, err := claiming(own.Public, own)(p)
			first.CompareAndSwap(nil, &application)
			return *first.Load(), err
		}
		s.equal("with the key", s.outcomeOf(request, replay), "admitted")
		s.has(s.outcomeOf(request, replay), "does not have the private key")
	})
}

func TestTheKeysGoOnlyToTheConnectionThatGaveTheProof(t *testing.T) {
	simulate(t, func(s *site) {
		r, own := s.router(oneHost), s.newKey()
		request := r.invite(s.host("a"))
		proceed := make(chan struct{})
		s.intercept(func(method string, _ any, send func() error) error {
			if method == string(machines.Admit) {
				<-proceed
			}
			return send()
		})
		s.equal("before the keys are sent", s.outcomeOf(request, claiming(own.Public, own)), "")
		outcome, stop := s.answer(request, withoutProof(own.Public))
		defer stop()
		s.pass(time.Second)
		close(proceed)
		s.pass(syncTime)
		s.has(outcome(), "does not have the private key")
	})
}

func TestARestoreOfEtcdRevivesNoToken(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(oneHost), s.host("a")
		request := r.invite(a)
		before := r.read("authority.json")
		s.must(a.join(request))
		r.revert(before)
		a.stop()
		other := s.newKey()
		s.has(s.outcomeOf(request, claiming(other.Public, other)), "already used")
	})
}

func TestAMissedDeliveryLeavesNoWarningOnTheHost(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		a.warnings.Store(0)
		var greetings atomic.Int32
		s.intercept(func(method string, _ any, send func() error) error {
			if method == string(machines.Deliver) {
				return errors.New("too slow")
			}
			greetings.Add(1)
			return send()
		})
		s.pass(syncTime)
		s.equal("a call for a join", greetings.Load() > 0, true)
		s.equal("warnings", a.warnings.Load(), 0)
	})
}

func TestThePartnerOfAHolderWithdrawsItsTokens(t *testing.T) {
	for name, withdraw := range map[string]func(b, c *machine, first join.Request){
		"a removal": func(b, c *machine, first join.Request) {
			b.s.must(c.join(first))
			b.s.pass(syncTime)
			b.remove("c")
			b.s.must(b.Allow(b.s.Context(), "c"))
		},
		"another token": func(b, c *machine, _ join.Request) { b.add(c) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *site) {
				a := s.firstHost(withPair)
				b, c := a.add(s.host("b")), s.host("c")
				first := a.invite(c)
				withdraw(b, c, first)
				s.pass(2 * syncTime)
				c.cannotJoin(first, "c was removed, or has joined with another token")
			})
		})
	}
}

func TestAnEarlierTokenLiftsNoRemoval(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a, n := r.add(s.host("a")), r.add(s.node("n"))
		request := r.invite(n)
		etcd := r.read("authority.json")
		s.must(n.join(request))
		s.pass(syncTime)
		r.remove("n")
		a.stop()
		r.revert(etcd)
		s.must(n.join(request))
		a.start()
		s.pass(5 * syncTime)
		s.has(n.connect(a), "was removed")
	})
}

func TestANewHolderKeepsItsTokensWithdrawn(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(withPair)
		b, c := a.add(s.host("b")), s.host("c")
		first := a.invite(c)
		b.add(c)
		s.pass(2 * syncTime)
		s.must(c.Restore(s.Context(), a.save()))
		s.pass(2 * syncTime)
		c.stop()
		s.has(s.host("c").join(first), "has joined with another token")
	})
}
