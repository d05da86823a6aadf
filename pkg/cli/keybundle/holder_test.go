package keybundle

import (
	"net"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
)

func newRouter(t *testing.T, hosts config.Hosts) *site {
	s := newHost(t)
	s.Mode, s.Pools, s.HostName, s.Hosts, s.Origin.ListsHosts = config.Router, nil, "router", hosts, true
	return s
}

// newInstallation starts a router and the host a. The host b is listed with the port of a, and has not joined.
func newInstallation(t *testing.T) (router, host *site, id *member.Identity) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	host = newHost(t).withKeys("1")
	for _, name := range []string{"a", "b"} {
		host.Hosts = append(host.Hosts, config.Host{Name: name, Address: "127.0.0.1", RouterPort: uint16(l.Addr().(*net.TCPAddr).Port), InCluster: name == "a"})
	}
	host.HostName = "a"
	var source certs.Source
	id, err = member.Open(host.Config, &source)
	check(t, err)
	server := link.NewServer(source.RouterServer(), quiet.Logger())
	member.Host{Settings: &member.Settings{Identity: id}, Keys: member.OpenKeys(host.Config, "")}.Handle(server)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	router = newRouter(t, host.Hosts).withKeys("1")
	check(t, id.EnrollJSON(func(publicKey []byte) ([]byte, error) {
		return router.serve().Pods().Issue(t.Context(), certs.Host, "a", publicKey, false)
	}))
	return router, host, id
}

func removal(name string) machines.Record {
	return machines.Record{Removal: &machines.Removal{Name: name}}
}

func (s *site) hasCAOf(other *site) bool {
	return s.read("authority.json") != "" && s.ledger().CA.Certificate().Equal(other.ledger().CA.Certificate())
}

func TestNewClusterTakesTheCAAndKeepsAllRemovals(t *testing.T) {
	old, host, id := newInstallation(t)
	old.record(removal("before"))
	b := old.save()
	mentions(t, b.Missing, "cannot read the keys of b")
	old.record(removal("after"))
	check(t, id.Merge(old.ledger().Roster))
	b.Hosts["b"] = newHost(t).withKeys("2").save().Hosts[""]

	fresh := newRouter(t, old.Hosts).inCluster()
	fresh.serve()
	fresh.record(removal("new"))
	for range 2 {
		check(t, fresh.restore(b))
		if removed := fresh.ledger().Roster.Removed(); !fresh.hasCAOf(old) || len(removed) != 3 || len(id.Roster().Removed()) != 3 {
			t.Fatalf("the router has another CA, or only %d removals", len(removed))
		}
	}
	mentions(t, fresh.output, "the Secret kms is up to date", `skipped the keys of the host "b"`, "not saved: cannot read the keys of b", "the saved keys lock out before:")
	mentions(t, string(fresh.secret("kms")["kms.keys"]), host.kmsKey())
	mentions(t, string(fresh.secret("far")["RESTIC_PASSWORD"]), "far1")

	fresh.secrets.Store("master", entries{"master.key": []byte(newHost(t).withKeys("2").read("master.key"))})
	mentions(t, fresh.restore(b), "the Secret master has another master key")
}

func TestCAWithAJoinedMachineStays(t *testing.T) {
	old, _, _ := newInstallation(t)
	for _, isRunning := range []bool{true, false} {
		other := newRouter(t, old.Hosts)
		other.serve()
		other.record(machines.Record{Machine: &machines.Machine{Subject: certs.Subject{Role: certs.Host, Name: "b"}, WasInvited: true}})
		if !isRunning {
			other.Endpoint += ".stopped"
		}
		if mentions(t, other.restore(old.save()), "not the one that b has joined"); other.hasCAOf(old) {
			t.Error("the CA was replaced")
		}
	}
}

func TestOnlyAHolderTakesTheCAUnasked(t *testing.T) {
	old, host, _ := newInstallation(t)
	b, reinstalled := old.save(), newRouter(t, old.Hosts)
	reinstalled.CASecret = "ca" // only the daemon writes a Secret
	mentions(t, reinstalled.restore(b), "the daemon is not running")
	reinstalled.CASecret = ""
	if check(t, reinstalled.restore(b)); !reinstalled.hasCAOf(old) {
		t.Error("a holder without a daemon lacks the CA")
	}
	if check(t, host.restore(b)); host.hasCAOf(old) {
		t.Error("a joined host took the CA")
	}
	mentions(t, host.save().Missing, "the CA and the keys of other hosts")
	hold := func(b Bundle) error { return host.open().Restore(t.Context(), b, Options{HoldCA: true}) }
	mentions(t, hold(Bundle{}), "--hold-ca needs")
	if check(t, hold(b)); !host.hasCAOf(old) {
		t.Error("--hold-ca had no effect")
	}
	host.KeyService.Dir = host.StateDir
	mentions(t, hold(b), "--hold-ca needs")
}

func TestHostTakesTheKeysOfAnotherOnlyOnRequest(t *testing.T) {
	old, host, _ := newInstallation(t)
	b, successor := old.save(), newHost(t)
	successor.Hosts, successor.HostName = old.Hosts, "b"
	if check(t, successor.restore(b)); successor.read("kms.keys") != "" {
		t.Error("b has the keys of a")
	}
	mentions(t, successor.open().Restore(t.Context(), b, Options{From: "c"}), `use one of ["a"]`)
	check(t, successor.open().Restore(t.Context(), b, Options{From: "a"}))
	mentions(t, successor.read("kms.keys"), host.kmsKey())
}

func TestAListedControllerLeavesTheSecretsToTheRouters(t *testing.T) {
	old, host, _ := newInstallation(t)
	b := old.save()
	host.inCluster().KeyService.Dir = host.StateDir
	mentions(t, host.restore(b), "the Secret master, because only routers may create Secrets: run the command in a router's pod")
	host.secrets.Range(func(name, _ any) bool { t.Errorf("the controller has created the Secret %s", name); return true })

	host.secrets.Store("master", entries{"master.key": []byte(host.read("master.key"))})
	check(t, host.restore(b))
	mentions(t, host.output, "kms is up to date")
}
