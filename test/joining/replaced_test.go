package joining

import (
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

const refusal = "refuses its holder's CA"

// followBlindly lets pods return to the CA before their present one, as those of version 0.5.0 do.
func (m *machine) followBlindly(pods ...*machine) {
	for _, pod := range pods {
		err := pod.id.Enroll(func(publicKey []byte) (g machines.Grant, err error) {
			text, err := m.Pods().Issue(m.s.Context(), pod.role, pod.name, publicKey, true)
			if err != nil {
				return g, err
			}
			err = json.Unmarshal(text, &g)
			g.Overruled = []string{machines.Fingerprint(pod.id.CA())}
			return g, err
		})
		if err != nil {
			m.s.has(err, "was removed")
		}
	}
	m.follow(pods...)
}

func TestPodsRefuseTheCAThatEtcdHasRevived(t *testing.T) {
	for name, repair := range map[string]func(r *machine, newest []byte){
		"the newest keys": func(r *machine, newest []byte) { r.s.must(r.Restore(r.s.Context(), newest)) },
		"a new CA":        func(r *machine, _ []byte) { r.replaceCA() },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *site) {
				r, a, n := s.cluster()
				etcd, older := r.read("authority.json"), r.save()
				r.replaceCA()
				r.follow(a, n)
				newest := r.save()
				r.revert(etcd)
				s.must(r.Restore(s.Context(), older)) // these keys do not show that the user wants the older CA
				for _, pod := range []*machine{a.start(), n.start()} {
					s.has(pod.enroll(r), refusal)
					s.has(pod.settings.Problem(), refusal)
				}
				s.pass(syncTime)
				s.has(r.Problem(), "`tarn machines replace-ca` if you have no newer keys")
				s.equal("the older CA reaches the host", r.connect(a) == nil, false)
				s.must(n.connect(a))

				repair(r, newest)
				r.follow(a, n)
				s.must(errors.Join(r.Problem(), a.settings.Problem(), n.settings.Problem(), r.connect(a), n.connect(a)))
			})
		})
	}
}

func TestAHostRefusesAReplacedCAAfterAReinstallation(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.cluster()
		older := r.save()
		r.replaceCA()
		r.follow(a, n)
		r.stop()
		r = s.router(podHost)
		r.follow(a, n)
		s.must(r.Restore(s.Context(), older))
		s.has(a.enroll(r), refusal)
		r.replaceCA()
		r.follow(a, n)
		s.must(errors.Join(r.Problem(), n.connect(a)))
	})
}

func TestARouterThatOutlivesARestoreOfEtcdKeepsItsCA(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, n := s.cluster()
		etcd := r.read("authority.json")
		r.replaceCA()
		r.follow(a, n)
		newest := r.save()
		s.must(os.WriteFile(r.path("authority.json"), []byte(etcd), 0o600))
		s.pass(syncTime)
		s.has(r.Problem(), refusal)
		s.must(errors.Join(r.connect(a), r.Restore(s.Context(), newest)))
		r.follow(a, n)
		s.must(errors.Join(r.Problem(), r.settings.Problem()))
	})
}

func TestAJoinRefusesAReplacedCA(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		etcd := r.read("authority.json")
		r.replaceCA()
		r.rejoin(a)
		r.revert(etcd)
		request := r.invite(a)
		request.ReplaceCA = true
		a.cannotJoin(request, refusal)
	})
}
