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
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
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
		s.Invitations[name("id", i)] = invitation{certs.Router, name("i", i), "[2001:db8::1]:9802", time.Now(), key.Public, new(int64), "1800000000000 0123456789abcdef", 18e11}
	}
	ctx, file := t.Context(), store.File(t.TempDir()+"/state")
	offline := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed })
	id, err := member.Open(config.Config{StateDir: t.TempDir()}, &certs.Source{})
	must(err)
	a := New(Config{Role: certs.Router, Name: "r", Identity: id, Log: quiet.Logger(), CA: file, DialOptions: []grpc.DialOption{offline}})
	a.ledger.last.Store(s)

	_, err = a.Pods().Issue(ctx, certs.Node, "new", key.Public, false)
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

// countingFile is a Store that counts its writes.
type countingFile struct {
	store.File
	writes int
}

func (m *countingFile) Save(ctx context.Context, data []byte, version string) error {
	m.writes++
	return m.File.Save(ctx, data, version)
}

// crowded returns a router whose state has maxNodePods records from fill.
func crowded(t *testing.T, fill func(s *state, i int, key certs.Key) error) (*Service, *countingFile, certs.Key) {
	key, keyErr := certs.NewKey()
	s, stateErr := newState()
	id, err := member.Open(config.Config{StateDir: t.TempDir()}, &certs.Source{})
	err = errors.Join(keyErr, stateErr, err)
	for i := 0; i < maxNodePods && err == nil; i++ {
		err = fill(s, i, key)
	}
	file := &countingFile{File: store.File(t.TempDir() + "/state")}
	a := New(Config{Role: certs.Router, Name: "r", Identity: id, Log: quiet.Logger(), CA: file})
	a.ledger.last.Store(s)
	if _, maintainErr := a.maintain(t.Context()); err != nil || maintainErr != nil {
		t.Fatal(err, maintainErr)
	}
	return a, file, key
}

func TestRoutersOnShortLivedNodesExpire(t *testing.T) {
	// Version 0.4.0 has recorded each router with its certificate.
	a, file, _ := crowded(t, func(s *state, i int, key certs.Key) error {
		subject := certs.Subject{Role: certs.Router, Name: fmt.Sprintf("r%062d", i)}
		g, err := s.issue(subject, key.Public)
		return errors.Join(err, s.put(machines.Record{Serial: int64(1 + i), Machine: &machines.Machine{Subject: subject, Certificate: g.Certificate, HoldsCA: true}}))
	})
	if _, err := a.Invite(t.Context(), Guest{certs.Node, "new", "192.0.2.1", time.Hour}); err != nil {
		t.Error(err)
	}
	data, _, err := file.Load(t.Context())
	if err != nil || len(data) > maxStateBytes || a.cfg.Identity.CA() == nil || len(a.cfg.Identity.Roster()) > machines.MaxRouters {
		t.Errorf("the state has %d bytes, and %d records would go to the hosts: %v", len(data), len(a.cfg.Identity.Roster()), err)
	}
	if o, err := a.Remove(t.Context(), Target{Name: fmt.Sprintf("r%062d", 0), Force: true}); !strings.Contains(fmt.Sprint(o.Warnings), "cannot tell") {
		t.Errorf("the removal of a forgotten router: %+v, %v", o, err)
	}
}

func TestALargeClusterEnrollsAgainWithoutAWrite(t *testing.T) {
	a, file, key := crowded(t, func(s *state, i int, _ certs.Key) error {
		return s.put(machines.Record{Serial: int64(1 + i), Machine: &machines.Machine{Subject: certs.Subject{Role: certs.Node, Name: fmt.Sprint("n", i)}}})
	})
	ctx := t.Context()
	before, beforeErr := a.Pods().Stamp(ctx)
	_, removeErr := a.Remove(ctx, Target{Name: "n500"})
	if after, err := a.Pods().Stamp(ctx); errors.Join(beforeErr, removeErr, err) != nil || after != before {
		t.Errorf("the removal of a node makes all pods enroll: %v", errors.Join(beforeErr, removeErr, err))
	}
	allowErr := a.Allow(ctx, "n500")
	if after, err := a.Pods().Stamp(ctx); allowErr != nil || err != nil || after == before {
		t.Errorf("an allowed node keeps its revoked certificate: %v", errors.Join(allowErr, err))
	}
	file.writes = 0
	for _, name := range []string{"n0", "n999", "unlisted"} {
		if _, err := a.Pods().Issue(ctx, certs.Node, name, key.Public, true); err != nil || file.writes > 0 {
			t.Errorf("%s has caused %d writes: %v", name, file.writes, err)
		}
	}
}
