package joining

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

func TestARemovedNodeStaysOut(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a, b, n, other := r.add(s.host("a")), r.add(s.host("b")), r.add(s.node("n")), r.add(s.node("o"))
		b.stop()
		unused := r.invite(n)
		s.has(r.remove("n"), "{[] [b: there is no answer")
		s.equal("calls to unpublish", a.unpublishes.Load(), 1)
		s.has(n.connect(a), "was removed")
		s.must(other.connect(a))
		s.has(r.list(), "b outdated")
		b.start()
		s.pass(syncTime)
		s.has(n.connect(b.start()), "was removed")
		s.equal("repeated removal", r.remove("n"), authority.Outcome{})
		s.has(errorOf(r.Invite(s.Context(), n.guest())), "was removed")
		s.has(n.enroll(r), "was removed")
		s.has(r.Pods().Admit(s.Context(), "n"), "was removed")

		s.has(r.Allow(s.Context(), "o"), "is not removed")
		s.must(r.Allow(s.Context(), "n"))
		s.has(n.connect(a), "was revoked")
		n.cannotJoin(unused, "no holder")
		s.must(r.add(s.node("n")).connect(a))
		s.has(n.connect(a), "was revoked")
	})
}

func TestARemovalNamesWhatStaysOpen(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(strings.Replace(withPair, "vault", "vault, chap: none", 1))
		b, c := a.add(s.host("b")), a.add(s.host("c"))
		a.add(s.node("n"))
		b.isPoolMissing.Store(true)
		a.write("node-keys", "keys")
		c.start()
		o := a.remove("n")
		s.equal("missed", o.Missed, "[b: the pool is missing]")
		s.has(o.Open, "c has `chap: none`")
		s.has(o.Open, "each node could read all keys")
		s.has(a.remove("c").Open, "c had the master key")
		s.has(a.connect(c), "was removed")
		s.has(a.remove("b").Open, "b had the CA")
		s.has(errorOf(a.Remove(s.Context(), authority.Target{Name: "a", Force: true})), "cannot remove itself")
		s.has(errorOf(a.Remove(s.Context(), authority.Target{Name: "typo"})), "no machine is named")
		s.must(errorOf(a.Remove(s.Context(), authority.Target{Name: "x", Force: true})))
		s.equal("list", a.list(), "a* joined, b* removed, c removed, n removed, x removed")
	})
}

func TestARemovalNamesNVMeWithoutKeys(t *testing.T) {
	for protocols, isOpen := range map[string]bool{"iscsi, nvme": true, "iscsi": false} {
		simulate(t, func(s *site) {
			a := s.firstHost(oneHost + "nvmeAuthentication: none\nprotocols: [" + protocols + "]\n")
			a.add(s.node("n"))
			s.equal("NVMe stays open", strings.Contains(strings.Join(a.remove("n").Open, "\n"), "a has `nvmeAuthentication: none`"), isOpen)
		})
	}
}

func TestOlderKeysUndoNoRemoval(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a, n := r.add(s.host("a")), r.add(s.node("n"))
		saved := r.save()
		a.stop()
		r.remove("n")
		s.must(r.Restore(s.Context(), saved))
		a.start()
		s.has(r.list(), "n removed")
		r.stop()

		r = s.router(oneHost)
		s.has(r.Problem(), "`tarn keys restore` if the CA was lost")
		a.cannotJoin(r.invite(a), "has joined another CA")
		s.must(r.Restore(s.Context(), saved))
		s.has(n.enroll(r), "was removed")
		s.has(n.connect(a), "was removed")
		s.must(r.connect(a))
	})
}

func TestANewCAKeepsOnlyTheRemovals(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(withPair)
		b, n := a.add(s.host("b")), a.add(s.node("n"))
		a.remove("c")
		saved := a.save()
		stamp, err := a.Pods().Stamp(s.Context())
		s.must(errors.Join(err, a.ReplaceCA(s.Context())))
		if next, err := a.Pods().Stamp(s.Context()); err != nil || next == stamp {
			s.Errorf("pods would keep their certificates: %v", err)
		}
		s.equal("list", a.list(), "a* joined, b not joined, c removed")
		for _, m := range []*machine{b, n} {
			s.has(m.connect(a), "unknown authority")
			request := a.invite(m)
			s.has(m.join(request), "pass --replace-ca")
			request.ReplaceCA = true
			s.must(m.join(request))
			s.must(m.connect(a))
		}
		s.equal("list", a.list(), "a* joined, b* joined, c removed, n joined")
		s.has(a.Restore(s.Context(), saved), "restore newer keys")
	})
}

func TestAHostKeepsTheRemovalsOfALostCA(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		r.add(s.node("n"))
		r.remove("n")
		r.stop()
		r = s.router(oneHost)
		request := r.invite(a)
		request.ReplaceCA = true
		s.must(a.join(request))
		n := s.node("n").announce(oneHost)
		s.must(n.enroll(r))
		s.has(n.connect(a), "was removed")
		s.pass(syncTime)
		s.has(r.Problem(), "a refuses n, which another CA has removed")
		s.must(errors.Join(r.Allow(s.Context(), "n"), n.enroll(r), n.connect(a)))
		s.pass(syncTime)
		s.must(r.Problem())
	})
}

func TestAHostIgnoresRecordsOfAnotherCA(t *testing.T) {
	simulate(t, func(s *site) {
		r, other := s.router(oneHost), s.router(twoHosts)
		a := r.add(s.host("a"))
		other.remove("b")
		conn, err := link.Dial(a.address+":9802", r.tls.Client(a.address), s.network()...)
		s.must(err)
		defer conn.Close()
		s.must(errorOf(machines.Deliver.Call(s.Context(), conn, machines.Delivery{Roster: other.id.Roster()})))
		s.equal("removed", a.id.IsRemoved("b"), false)
	})
}

func TestAHolderVerifiesEachHost(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a, b := r.add(s.host("a")), r.add(s.host("b"))
		a.stop()
		b.address = a.address
		b.start()
		s.has(r.list(), "no certificate for a from this CA")
		b.stop()
		s.firstHost(oneHost)
		s.has(r.list(), "no certificate for a from this CA")
	})
}

func TestAReinstalledMachineRevokesItsPredecessor(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		old := r.add(s.host("a"))
		old.stop()
		a := r.add(s.host("a"))
		s.equal("master key", a.read("master.key"), old.read("master.key"))
		s.has(old.connect(a), "was revoked")
		a.stop()
		old.start()
		s.has(r.list(), "was revoked")
	})
}

func TestTwoRolesOfOneMachineCanBothJoinAgain(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(oneHost)
		n, r := a.add(s.node("n")), a.add(s.machine(certs.Router, "n"))
		warning := a.add(n).output
		a.add(r)
		s.pass(syncTime)
		s.must(errors.Join(n.connect(a), r.connect(a)))
		s.has(warning, "`tarn machines invite n --role router`")
	})
}

func TestACloneJoinsUnderItsOwnName(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(oneHost)
		n, clone := a.add(s.node("n")), s.node("o")
		for _, name := range []string{"tarn.yaml", "shared.yaml", "node.key", "identity-node.json"} {
			clone.write(name, strings.ReplaceAll(n.read(name), n.dir, clone.dir))
		}
		request := a.invite(clone)
		clone.cannotJoin(request, "set up as the node n")
		clone.configure("").cannotJoin(request, "delete that file")
		s.must(os.Remove(clone.path("node.key")))
		s.must(clone.join(request))
		a.remove("n")
		s.must(clone.connect(a))
	})
}

func TestDamagedFilesAreReportedAndKept(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(oneHost)
		n, saved := a.add(s.node("n")), a.save()
		s.stop()
		a.write("authority.json", "")
		s.has(a.start().Problem(), "the CA is damaged")
		s.must(os.Remove(a.path("authority.json")))
		s.equal("without the file", errorOf(a.start().List(s.Context())), authority.ErrNotHolder)
		s.must(n.connect(a))
		s.must(a.Restore(s.Context(), saved))
		n.write("identity-node.json", "")
		n.cannotJoin(a.invite(n), "delete it and repeat")
		s.must(os.Remove(n.path("identity-node.json")))
		s.must(a.add(n).connect(a))
	})
}

func TestANewCAKnowsWhoHadTheMasterKey(t *testing.T) {
	simulate(t, func(s *site) {
		q := s.machine(certs.Router, "q").announce(oneHost)
		a := q.add(s.host("a"))
		q.stop()
		r := s.machine(certs.Router, "r")
		r.write("authority.json", q.read("authority.json"))
		r.write("master.key", q.read("master.key"))
		r.announce(oneHost)
		s.pass(syncTime)
		r.replaceCA()
		r.rejoin(a)
		s.has(r.list(), "q not joined")
		s.must(s.node("q").announce(oneHost).enroll(r))
		o := r.remove("q")
		s.has(o.Open, "q had the master key")
	})
}

func TestTheRemovalOfAHostMakesPodsEnroll(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		r.add(s.host("a"))
		r.announce(strings.Replace(twoHosts, "name: a", "name: c", 1))
		for _, name := range []string{"a", "b"} { // a has only joined, and b is only listed
			before, beforeErr := r.Pods().Stamp(s.Context())
			r.remove(name)
			after, err := r.Pods().Stamp(s.Context())
			s.must(errors.Join(beforeErr, err))
			s.equal("a new stamp for "+name, after != before, true)
		}
	})
}
