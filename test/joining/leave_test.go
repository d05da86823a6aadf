package joining

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

const withCopies = oneHost + `- {name: b, address: 192.0.2.2, pools: [{name: tank}]}
- {name: c, address: 192.0.2.3, pools: [{name: vault}]}
`

// departure is an installation that loses its first host, a. The operator works on b.
type departure struct {
	operator
	list          string
	a, b, c, n, x *machine
}

// newDeparture removes the node x after the keys were saved.
func newDeparture(s *site, list string) *departure {
	a := s.firstHost(list + withKMS)
	a.write("kms.keys", "")
	s.must(errorOf(provider.Rotate(s.Context(), a.path("kms.keys"))))
	d := &departure{list: list, a: a, b: a.add(s.host("b")), c: a.add(s.host("c")), n: a.add(s.node("n")), x: a.add(s.node("x"))}
	d.operator = operator{site: s, holder: d.b, saved: a.save()}
	a.remove("x")
	return d
}

func (d *departure) moveCA() {
	d.enter(d.commands("recovery.md", "move-the-ca"), nil)
	d.b.write("tarn.yaml", d.b.read("tarn.yaml")+"\n"+d.list)
	d.b.start()
}

func (d *departure) lockOut() {
	d.enter(d.commands("machines.md", "lock-out-a-node"), d.a)
	d.equal("missed hosts", d.outcome.Missed, "[]")
	d.has(d.outcome.Open, "a had the master key")
	d.has(d.outcome.Open, "a had the CA")
	d.has(d.a.connect(d.c), "was removed")
}

func (d *departure) deleteEntry() {
	d.follow("Delete a host from the list", map[string]func(){
		"migrate": func() { d.must(errorOf(api.ReplicationSocket(d.b.config))) }, // the first step of `tarn pool forget`
		"the-list": func() {
			d.b.write("tarn.yaml", regexp.MustCompile(`- \{name: a,.*\n`).ReplaceAllString(d.b.read("tarn.yaml"), ""))
			d.b.start()
		},
	})
	d.equal("hosts of the node", len(d.n.config.Hosts), 2)
}

func (d *departure) replaceCA() {
	commands := d.commands("machines.md", "replace-the-ca")
	d.enter(commands, d.c)
	d.enter(commands[1:], d.n)
}

// rotateMasterKey lets c stand by, so that it cannot read its pool.
func (d *departure) rotateMasterKey() {
	d.enter(d.commands("operations.md", "rotate-chap-keys"), nil)
	d.c.isPoolMissing.Store(true)
	d.c.cannotJoin(d.b.invite(d.c), "rename "+d.c.path("master.key"))
	d.must(os.Rename(d.c.path("master.key"), d.c.path("master.key.old")))
	d.must(os.Remove(d.n.path("node.key")))
	d.b.add(d.c)
	d.b.add(d.n)
}

func (d *departure) rotateKMSKey() {
	d.must(errorOf(provider.Rotate(d.Context(), d.b.path("kms.keys"))))
	d.b.add(d.c)
}

func (d *departure) saveKeys() {
	d.must(errorOf(d.b.HostKeys(d.Context())))
	d.saved = d.b.save()
}

// works requires that some hosts have the keys of b, and accept only the remaining machines.
func (d *departure) works(hosts ...*machine) {
	master, err := chap.ReadKey(d.b.path("master.key"))
	d.must(err)
	d.must(d.b.Problem())
	d.equal("node's key", d.n.read("node.key"), chap.NodeKey(master, "n").Hex())
	late := d.b.add(d.node("l"))
	for _, h := range hosts {
		d.equal("master key of "+h.name, h.read("master.key"), master.Hex())
		d.equal("KMS keys of "+h.name, h.read("kms.keys"), d.b.read("kms.keys"))
		d.equal("x is removed on "+h.name, h.id.IsRemoved("x"), true)
		d.must(d.n.connect(h))
		d.must(late.connect(h))
		d.has(d.a.connect(h), "cannot trust")
	}
}

func TestTheStepsForAStolenHost(t *testing.T) {
	for name, list := range map[string]string{"copies": withCopies, "pair": withPair} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *site) {
				d := newDeparture(s, list)
				hosts := []*machine{d.b, d.c}
				actions := map[string]func(){
					"promote-the-standby": nil, "move-the-ca": d.moveCA, "lock-out-a-node": d.lockOut, "delete-a-host-from-the-list": d.deleteEntry,
					"replace-the-ca": d.replaceCA, "rotate-chap-keys": d.rotateMasterKey, "rotate-the-key": d.rotateKMSKey,
					"replace-a-host": nil, "save-the-keys": d.saveKeys,
				}
				if list == withPair {
					actions["delete-a-host-from-the-list"], actions["replace-a-host"] = nil, func() {
						next := s.host("a")
						s.must(d.b.Allow(s.Context(), "a"))
						d.enter(s.commands("high-availability.md", "replace-a-host"), next)
						s.equal("pair's key", next.read(pairKey), d.b.read(pairKey))
						s.has(d.outcome.Open, "a had its pair's key")
						hosts = append(hosts, next)
					}
				}
				d.a.stop()
				d.follow("A stolen host", actions)
				d.works(hosts...)
				s.has(d.b.connect(d.a), "unknown authority")
				s.equal("same master key", d.b.read("master.key") == d.a.read("master.key"), false)
				s.equal("old and new KMS keys", strings.HasPrefix(d.b.read("kms.keys"), d.a.read("kms.keys")+"\n2-"), true)
			})
		})
	}
}

func TestTheStepsToRetireAHost(t *testing.T) {
	simulate(t, func(s *site) {
		d := newDeparture(s, withCopies)
		kmsKeys := d.a.read("kms.keys")
		d.follow("Retire a host", map[string]func(){
			"migrate": nil, "retire-a-pool": nil, "move-the-ca": d.moveCA, "delete-a-host-from-the-list": d.deleteEntry, "lock-out-a-node": d.lockOut,
			"save-the-keys": d.saveKeys, "uninstall-from-a-host": d.a.stop, "remove-the-data": func() { s.must(os.RemoveAll(d.a.dir)) },
		})
		s.must(d.b.Allow(s.Context(), "a"))
		s.must(d.b.add(s.node("a")).connect(d.c))
		d.works(d.b, d.c)
		s.equal("keys", d.b.read("master.key")+d.b.read("kms.keys"), ownKey.Hex()+kmsKeys)
	})
}
