package joining

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

var inUse = []report.Entry{{ID: "tank/pvc-1", Protocol: "iscsi", PublishedTo: []string{"n"}}}

func TestTheFirstHostsKeyBecomesThatOfAll(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, b, n := s.router(twoHosts), s.host("a").serveAlone(ownKey), s.host("b"), s.node("n")
		b.cannotJoin(r.invite(b), "join a first")
		n.cannotJoin(r.invite(n), "join a first")
		a.volumes = inUse
		for _, m := range []*machine{r.add(a), r.add(b), r} {
			s.equal("key of "+m.name, m.read("master.key"), ownKey.Hex())
		}
	})
}

func TestAJoinNeverReplacesAKeyInUse(t *testing.T) {
	simulate(t, func(s *site) {
		a, b, n := s.firstHost(twoHosts), s.host("b").serveAlone(otherKey), s.node("n")
		request := a.invite(b)
		b.volumes = inUse
		b.cannotJoin(request, "tank/pvc-1 is in use")
		s.has(a.list(), "b invited")
		b.volumes = nil
		b.isPoolMissing.Store(true)
		b.cannotJoin(request, "the pool is missing")
		b.isPoolMissing.Store(false)
		s.must(b.join(request))
		s.equal("new key", b.read("master.key"), ownKey.Hex())
		s.equal("old key", b.read("master.key."+otherKey.Fingerprint()), otherKey.Hex())
		n.write("node.key", otherKey.Hex())
		n.cannotJoin(a.invite(n), "from another master key")
	})
}

func TestEachMachineGetsOnlyItsOwnSecrets(t *testing.T) {
	simulate(t, func(s *site) {
		a := s.firstHost(withPair + withKMS)
		b, c, n, r := a.add(s.host("b")), a.add(s.host("c")), a.add(s.node("n")), a.add(s.machine(certs.Router, "r"))
		s.pass(syncTime)
		for m, want := range map[*machine]string{
			b: "[authority.json etc/corosync/authkey etc/tarn/ha.yaml kms.keys master.key shared.yaml tarn.yaml]",
			c: "[kms.keys master.key shared.yaml tarn.yaml]",
			n: "[node.key shared.yaml tarn.yaml]",
			r: "[master.key shared.yaml tarn.yaml]",
		} {
			s.equal("files of "+m.name, slices.Sorted(maps.Keys(m.files())), want)
			s.must(m.connect(a))
		}
		s.equal("node's key", n.read("node.key"), chap.NodeKey(ownKey, "n").Hex())
		s.equal("isolation", n.config.Isolation.Enabled, true)
		s.equal("list", b.list(), "a* joined, b* joined, c joined, n joined, r joined")
		s.equal("invite on c", errorOf(c.Invite(s.Context(), n.guest())), authority.ErrNotHolder)
		s.equal("replace-ca on r", r.ReplaceCA(s.Context()), authority.ErrNotHolder)
		for m, want := range map[*machine]string{r: "only a holder", c: "no answer", n: "no answer"} {
			conn, err := link.Dial(a.address+":9802", m.tls.Client(a.address), s.network()...)
			s.must(err)
			defer conn.Close()
			s.has(errorOf(machines.ReadKeys.Call(s.Context(), conn, machines.None{})), want)
		}
	})
}

func TestAPairBehindARouterSharesItsKeyButNotTheCA(t *testing.T) {
	simulate(t, func(s *site) {
		r, b := s.router(withPair), s.host("b")
		a := r.add(s.host("a"))
		s.has(a.output, "run `tarn ha setup`")
		request := r.invite(b)
		b.cannotJoin(request, "the pair's key comes from a")
		a.write(pairKey, "secret")
		s.must(b.join(request))
		s.equal("pair's key", b.read(pairKey), "secret")
		s.equal("CA", a.read("authority.json")+b.read("authority.json"), "")
	})
}

func TestKMSKeysAreAddedOrReportedAsMissing(t *testing.T) {
	simulate(t, func(s *site) {
		r, a, b := s.router(twoHosts), s.host("a").configure(withKMS), s.host("b")
		a.write("kms.keys", "first\nsecond\n")
		b.write("kms.keys", "own\nsecond")
		r.add(a).stop()
		s.has(r.add(b).output, "warning: cannot read the keys of a")
		a.start()
		s.equal("keys", r.add(b).read("kms.keys"), "own\nsecond\nfirst")
		s.equal("plugins", b.config.KMS, a.config.KMS)
		s.has(b.units, "enable --now tarn-kms")
	})
}

func TestAJoinWaitsForTheKeysOfAPod(t *testing.T) {
	simulate(t, func(s *site) {
		list := strings.Replace(twoHosts, "name: a,", "name: a, inCluster: true,", 1)
		r, a, b := s.router(list), s.firstHost(list+withKMS), s.host("b")
		r.write("master.key", ownKey.Hex())
		request := r.invite(b)
		request.Timeout = 5 * time.Second
		b.cannotJoin(request, "has not fetched a certificate")
		enrolled := make(chan error, 1)
		time.AfterFunc(syncTime/2, func() { enrolled <- a.enroll(r) })
		s.equal("keys", r.add(b).read("kms.keys"), "key of a")
		s.must(<-enrolled)
		s.has(b.enroll(r), "not a storage host in the cluster")
	})
}

func TestAJoinWaitsForTheMasterKeyOfAPod(t *testing.T) {
	simulate(t, func(s *site) {
		list := strings.Replace(twoHosts, "name: a,", "name: a, inCluster: true,", 1)
		r, b := s.router(list), s.host("b")
		s.must(s.firstHost(list).enroll(r))
		time.AfterFunc(syncTime/2, func() { r.write("master.key", ownKey.Hex()) })
		s.equal("master key", r.add(b).read("master.key"), ownKey.Hex())
	})
}

func TestOnlyAPoolThatCannotExistElsewhereIsCreated(t *testing.T) {
	simulate(t, func(s *site) {
		r, a := s.router(twoHosts), s.host("a")
		s.equal("first host", r.add(a).newPools, "[tank]")
		s.equal("second host", r.add(s.host("b")).newPools, "[vault]")
		s.equal("first host again", r.add(a).newPools, "[]")
		s.must(r.ReplaceCA(s.Context()))
		request := r.invite(a)
		request.ReplaceCA = true
		s.must(a.join(request))
		s.equal("first host with a new CA", a.newPools, "[]")
	})
	simulate(t, func(s *site) {
		s.equal("host with its own entry", s.router(twoHosts).add(s.host("a").serveAlone(ownKey)).newPools, "[]")
	})
	simulate(t, func(s *site) {
		list := oneHost + "- {name: b, address: 192.0.2.2, inCluster: true, pools: [{name: tank, standbyEvery: 5m}]}"
		r, a := s.router(list), s.host("a")
		s.must(s.host("b").announce(list).enroll(r))
		s.equal("host with a standby in a pod", r.add(a).newPools, "[tank]")
		a.stop()
		s.equal("its replacement", r.add(s.host("a")).newPools, "[]")
	})
}
