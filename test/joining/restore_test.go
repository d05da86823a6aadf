package joining

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

const podHost = "hosts:\n- {name: a, address: 192.0.2.1, inCluster: true, pools: [{name: tank}]}\n"

// revert gives a router an earlier content of its Secret, and a new pod.
func (m *machine) revert(secret string) {
	m.stop()
	m.write("authority.json", secret)
	m.s.must(os.Remove(m.path("identity-router.json")))
	m.start()
	m.s.pass(syncTime)
}

// follow lets pods enroll, and repeats that after the router has read the records of the hosts.
func (m *machine) follow(pods ...*machine) {
	for range 2 {
		for _, pod := range pods {
			if err := pod.enroll(m); err != nil {
				m.s.has(err, "was removed")
			}
		}
		m.s.pass(syncTime)
	}
}

// cluster starts a router, the controller pod a and the node pod n.
func (s *site) cluster() (r, a, n *machine) {
	r, a, n = s.router(podHost), s.host("a").announce(podHost), s.node("n").announce(podHost)
	r.follow(a, n)
	return r, a, n
}

func (m *machine) replaceCA() {
	m.s.pass(time.Second)
	m.s.must(m.ReplaceCA(m.s.Context()))
}

func (m *machine) rejoin(guest *machine) {
	request := m.invite(guest)
	request.ReplaceCA = true
	m.s.must(guest.join(request))
}

func TestOlderKeysDoNotRemoveAnAllowedNode(t *testing.T) {
	for name, change := range map[string]func(r, a, n *machine) *machine{
		"a reinstallation": func(r, a, n *machine) *machine {
			r.s.must(r.Allow(r.s.Context(), "n"))
			r.stop()
			return r.s.router(podHost)
		},
		"allowed under a new CA": func(r, a, n *machine) *machine {
			r.replaceCA()
			r.follow(a, n)
			r.s.must(r.Allow(r.s.Context(), "n"))
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *site) {
				r, a, n := s.cluster()
				r.remove("n")
				saved := r.save()
				s.pass(time.Second)
				r = change(r, a, n)
				r.follow(a, n)
				s.must(errors.Join(n.connect(a), r.Restore(s.Context(), saved), a.enroll(r)))
				s.equal("the host ends the node's publications", a.id.IsRemoved("n"), false)
				r.follow(a, n)
				s.must(errors.Join(n.connect(a), r.Problem()))
				names, err := authority.RemovedIn(saved)
				s.equal("the warning of the restore", []any{names, err}, "[[n] <nil>]")
			})
		})
	}
}

func TestOlderKeysDoNotRemoveAnAllowedRouter(t *testing.T) {
	simulate(t, func(s *site) {
		q := s.machine(certs.Router, "q").announce(oneHost)
		a := q.add(s.host("a"))
		s.must(errorOf(q.Remove(s.Context(), authority.Target{Name: "r", Force: true})))
		saved := q.save()
		s.must(q.Allow(s.Context(), "r"))
		q.stop()
		r := s.router(oneHost)
		s.must(r.Restore(s.Context(), saved))
		s.pass(syncTime)
		s.must(errors.Join(r.CheckNotRemoved(), r.connect(a)))
	})
}

// withoutPredecessors returns keys as version 0.4.0 has saved them.
func (s *site) withoutPredecessors(saved []byte) []byte {
	var state struct {
		CA     string                     `json:"ca"`
		Roster map[string]json.RawMessage `json:"roster"`
	}
	s.must(json.Unmarshal(saved, &state))
	s.has(string(saved), "predecessors")
	delete(state.Roster, "predecessors")
	saved, err := json.Marshal(state)
	s.must(err)
	return saved
}

func TestTheNewestKeysRepairARestoreOfEtcd(t *testing.T) {
	for _, isOldFormat := range []bool{false, true} {
		simulate(t, func(s *site) {
			r := s.router(oneHost)
			a, n, o := r.add(s.host("a")), r.add(s.node("n")), r.add(s.node("o"))
			r.remove("n")
			etcd := r.read("authority.json")
			s.must(r.Allow(s.Context(), "n"))
			r.remove("o")
			r.replaceCA()
			r.replaceCA()
			r.rejoin(a)
			r.rejoin(n)
			saved := r.save()
			r.revert(etcd)
			s.has(r.Problem(), "`tarn keys restore` if this CA is not the newest")
			if a.stop(); isOldFormat {
				saved = s.withoutPredecessors(saved)
				s.has(r.Restore(s.Context(), saved), "start a host that has the saved CA")
				a.start()
			}
			s.must(r.Restore(s.Context(), saved))
			a.start()
			s.pass(syncTime)
			s.must(errors.Join(r.Problem(), r.connect(a), n.connect(a)))
			s.equal("list", r.list(), "a joined, n joined, o removed, r* joined")
			s.has(o.enroll(r), "was removed")
		})
	}
}

func TestNewerKeysOfAnotherInstallationAreRefused(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		s.pass(time.Hour)
		other := s.machine(certs.Router, "q").announce(strings.NewReplacer("name: a", "name: b", "2.1", "2.2").Replace(oneHost))
		other.add(s.host("b"))
		s.has(r.Restore(s.Context(), other.save()), "not the one that a has joined")
		s.must(r.connect(a))
	})
}

func TestPodsReportTheirReturnToAReplacedCA(t *testing.T) {
	for _, hasKeys := range []bool{true, false} {
		simulate(t, func(s *site) {
			r, a, n := s.cluster()
			etcd := r.read("authority.json")
			r.replaceCA()
			r.follow(a, n)
			saved := r.save()
			r.remove("n")
			r.revert(etcd)
			r.followBlindly(a, n)
			s.has(r.Problem(), "a has returned to a CA that was replaced")
			s.has(r.Problem(), "a refuses n")
			if hasKeys {
				s.must(r.Restore(s.Context(), saved))
				r.follow(a, n)
			} else {
				r.replaceCA()
				r.follow(a, n)
				s.has(r.Problem(), "a refuses n, which another CA has removed")
				s.has(n.connect(a), "was removed")
				r.remove("n")
				s.pass(syncTime)
			}
			s.must(r.Problem())
			s.has(r.list(), "n removed")
		})
	}
}

func TestARestoreKeepsTheKnowledgeOfWhoHadTheCA(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		r.add(s.host("a"))
		etcd := r.read("authority.json")
		r.stop()
		q := s.machine(certs.Router, "q")
		q.write("authority.json", etcd)
		q.announce(oneHost)
		s.pass(syncTime)
		q.stop()
		r.revert(etcd)
		s.has(r.remove("q").Open, "q had the CA")
	})
}

func TestASuccessorGetsTheRemovalsThatItHasMissed(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(withPair)
		b := a.add(s.host("b"))
		a.add(s.node("n"))
		s.pass(syncTime)
		a.stop()
		b.remove("n")
		b.stop()
		s.pass(time.Hour)
		a.start().replaceCA()
		s.must(b.start().Restore(s.Context(), a.save()))
		s.has(b.list(), "n removed")
	})
}

func TestNodesForgetTheRemovalOfAHostThatTheHolderLacks(t *testing.T) {
	for _, isAllowed := range []bool{false, true} {
		simulate(t, func(s *site) {
			r, a, n := s.cluster()
			saved := r.save()
			if r.remove("a"); isAllowed {
				s.must(r.Allow(s.Context(), "a"))
			}
			r.follow(a, n)
			r.stop()
			a.stop()
			r, a = s.router(podHost), s.host("a").announce(podHost)
			r.follow(a, n)
			s.must(errors.Join(n.connect(a), r.Restore(s.Context(), saved)))
			r.follow(a, n)
			s.must(n.connect(a))
		})
	}
}

func TestARestoreOfEtcdReportsALaterHost(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		r.add(s.host("a"))
		etcd := r.read("authority.json")
		r.announce(twoHosts).add(s.host("b"))
		s.pass(syncTime)
		r.configure("mode: router\nhostName: r\n" + oneHost).revert(etcd)
		s.has(r.Problem(), "b has joined, but is no longer in hosts")
		s.must(r.announce(twoHosts).Problem())
	})
}

func TestARemovalFromAFastClockCanBeLifted(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.cluster()
		var state struct {
			CA     *certs.Authority `json:"ca"`
			Roster machines.Roster  `json:"roster"`
		}
		s.must(json.Unmarshal(r.save(), &state))
		s.must(state.Roster.Put(state.CA, machines.Record{Serial: time.Now().Add(year).UnixMilli(), Removal: &machines.Removal{Name: "n"}}))
		text, err := json.Marshal(state)
		s.must(err)
		r.revert(string(text))
		r.stop()
		r = s.router(podHost)
		r.follow(a, n)
		s.must(r.Allow(s.Context(), "n"))
		r.follow(a, n)
		s.must(n.connect(a))
	})
}

func TestARestoreAfterAnEarlyInvitationNeedsItsRemoval(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a := r.add(s.host("a"))
		saved, key := r.save(), r.read("master.key")
		r.stop()
		s.pass(time.Hour)
		r = s.machine(certs.Router, "r")
		r.write("master.key", key)
		b := r.announce(twoHosts).add(s.host("b"))
		s.has(r.Restore(s.Context(), saved), "remove b until after the restore")
		r.remove("b")
		s.must(errors.Join(r.Restore(s.Context(), saved), r.Allow(s.Context(), "b")))
		r.rejoin(b)
		s.must(b.connect(a))
	})
}

func TestTheNewestKeysKeepAnAllowedHost(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a, b := r.add(s.host("a")), r.add(s.host("b"))
		r.remove("b")
		etcd := r.read("authority.json")
		s.pass(time.Minute)
		s.must(r.Allow(s.Context(), "b"))
		r.replaceCA()
		saved := r.save()
		r.rejoin(a)
		r.rejoin(b)
		s.pass(syncTime)
		s.must(errors.Join(r.Problem(), b.connect(a)))
		r.revert(etcd)
		s.must(r.Restore(s.Context(), saved))
		s.pass(10 * time.Minute)
		s.must(r.connect(b))
	})
}

func TestARevivedCAThatIsReplacedAgainIsRefused(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.cluster()
		saved := r.save()
		r.replaceCA()
		r.follow(a, n)
		s.must(r.Restore(s.Context(), saved))
		r.follow(a, n)
		etcd := r.read("authority.json")
		s.pass(time.Minute)
		r.replaceCA()
		r.follow(a, n)
		r.revert(etcd)
		s.has(a.enroll(r), refusal)
	})
}

func TestADeliberateReturnToAReplacedCAIsNoProblem(t *testing.T) {
	for _, isReplacedAgain := range []bool{true, false} {
		simulate(t, func(s *site) {
			r, a, n := s.cluster()
			saved, etcd := r.save(), r.read("authority.json")
			r.replaceCA()
			r.follow(a, n)
			s.must(r.Restore(s.Context(), saved))
			r.follow(a, n)
			if s.must(r.Problem()); isReplacedAgain {
				r.replaceCA()
			} else {
				saved = r.save()
				r.revert(etcd)
			}
			r.follow(a, n)
			s.must(r.Restore(s.Context(), saved))
			r.follow(a, n)
			s.must(r.Problem())
		})
	}
}

func TestASuccessorKeepsALaterAllowance(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.cluster()
		r.remove("n")
		etcd := r.read("authority.json")
		r.replaceCA()
		r.follow(a, n)
		saved := r.save()
		r.revert(etcd)
		r.followBlindly(a, n)
		s.must(r.Allow(s.Context(), "n"))
		r.followBlindly(n)
		s.must(n.connect(a))
		s.must(r.Restore(s.Context(), saved))
		r.follow(a, n)
		s.must(n.connect(a))
	})
}
