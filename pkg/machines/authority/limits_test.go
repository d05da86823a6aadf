package authority

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/machines"
	"github.com/tarn-csi/tarn/pkg/machines/member"
	"github.com/tarn-csi/tarn/pkg/machines/store"
)

func TestAStateAtAllLimitsFitsASecret(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name := func(kind string, i int) string { return fmt.Sprintf("%s%062d", kind, i) }
	key, err := certs.NewKey()
	must(err)
	s, err := newState()
	must(err)
	s.shared, s.Invitations = config.Default(), map[string]invitation{}
	for i := range 100 {
		h := config.Host{Name: name("h", i), Address: fmt.Sprint("2001:db8::1:", i), Pools: []config.HostPool{{Name: fmt.Sprint("pool-", i), Parent: "tank/csi"}}}
		s.shared.Hosts = append(s.shared.Hosts, h)
		_, err := s.enter(machines.Machine{Subject: s.Roster.Subject(certs.Host, h.Name), WasInvited: true}, key.Public)
		must(err)
	}
	settings, err := s.shared.SharedText()
	must(errors.Join(err, s.put(machines.Record{Settings: settings})))
	for i := range maxNodePods {
		must(s.put(machines.Record{Serial: 1e12 + int64(i), Machine: &machines.Machine{Subject: s.Roster.Subject(certs.Node, name("n", i))}}))
	}
	for i := range maxRemovals {
		must(s.put(machines.Record{Removal: &machines.Removal{Name: name("r", i)}}))
	}
	for i := range maxInvitations {
		s.Invitations[name("id", i)] = invitation{certs.Router, name("i", i), "[2001:db8::1]:9802", time.Now(), key.Public}
	}
	ctx, file := t.Context(), store.File(t.TempDir()+"/state")
	offline := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed })
	id, err := member.Open(config.Config{StateDir: t.TempDir()}, &certs.Source{})
	must(err)
	a := New(Config{Role: certs.Router, Name: "r", Identity: id, Log: quiet.Logger(), CA: file, DialOptions: []grpc.DialOption{offline}})
	a.ledger.last.Store(s)

	_, err = a.Pods().Issue(ctx, certs.Node, "new", key.Public)
	must(err)
	if r := a.ledger.last.Load().Roster; r.Machine(certs.Node, "new") == nil || r.Machine(certs.Node, name("n", 0)) != nil {
		t.Error("a new node has not displaced the oldest")
	}
	if data, _, err := file.Load(ctx); err != nil || len(data) > 1<<20 {
		t.Errorf("the state has %d bytes: %v", len(data), err)
	}
	if _, err := a.Invite(ctx, Guest{certs.Node, "new", "192.0.2.1", time.Hour}); !strings.Contains(fmt.Sprint(err), "the limit") {
		t.Errorf("a further token: %v", err)
	}
	if _, err := a.Remove(ctx, Target{Name: "new"}); !strings.Contains(fmt.Sprint(err), "the limit") {
		t.Errorf("a further removal: %v", err)
	}

	_, err = a.ledger.change(ctx, func(s *state) error {
		s.shared.Hosts = s.shared.Hosts[:1] // each delivery is slow
		settings, err := s.shared.SharedText()
		must(errors.Join(err, s.put(machines.Record{Settings: settings})))
		delete(s.Roster, "removal/"+name("r", 0))
		for i := range 300 {
			_, err := s.enter(machines.Machine{Subject: s.Roster.Subject(certs.Node, name("t", i)), WasInvited: true}, key.Public)
			must(err)
		}
		for i := range 200 {
			must(s.put(machines.Record{Removal: &machines.Removal{Name: name("l", i), IsLifted: true}}))
		}
		delete(s.Invitations, name("id", 0))
		delete(s.Invitations, name("id", 1))
		return nil
	})
	must(err)
	_, err = a.Invite(ctx, Guest{certs.Node, "further", "192.0.2.1", time.Hour})
	if all := errors.Join(err, a.Allow(ctx, name("r", 1))); strings.Count(fmt.Sprint(all), "replace-ca") != 2 {
		t.Errorf("further names: %v", all)
	}
	_, err = a.Invite(ctx, Guest{certs.Node, name("t", 0), "192.0.2.1", time.Hour})
	must(err)
	_, err = a.Remove(ctx, Target{Name: name("h", 0)})
	must(errors.Join(err, a.Allow(ctx, name("h", 0))))
	if data, _, err := file.Load(ctx); err != nil || len(data) > 1<<20 {
		t.Errorf("the full state has %d bytes: %v", len(data), err)
	}
	s, err = a.ledger.change(ctx, (*state).replaceCA)
	must(err)
	must(s.checkRoomFor("further"))
}
