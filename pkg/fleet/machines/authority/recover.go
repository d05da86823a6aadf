package authority

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// Export returns the CA and the roster for Restore. The result is secret.
func (a *Service) Export(ctx context.Context) ([]byte, error) {
	s, err := a.ledger.read(ctx)
	if err != nil {
		return nil, err
	}
	return s.export()
}

// HostKeys returns the keys of the hosts that answer, by their IDs, and an error for the others.
func (a *Service) HostKeys(ctx context.Context) (map[string]machines.Secrets, error) {
	s, err := a.ledger.read(ctx)
	if err != nil {
		return nil, err
	}
	return a.readKeys(ctx, s, s.hosts())
}

// RemovedIn returns the names that the result of Export locks out, in order.
func RemovedIn(saved []byte) (names []string, _ error) {
	s, err := parseState(saved)
	if err != nil {
		return nil, err
	}
	for _, r := range s.Roster.Removed() {
		names = append(names, r.Removal.Name)
	}
	slices.Sort(names)
	return names, nil
}

// Restore makes this machine a holder of a saved CA. It keeps all removals, and reads later records from the hosts.
// It replaces a CA that a machine has joined by token only with a successor of that CA.
func (a *Service) Restore(ctx context.Context, saved []byte) error {
	id := a.cfg.Identity
	return a.switchCA(ctx, func(s *state) error {
		next, err := parseState(saved)
		if err != nil {
			return err
		}
		ca, present, known := next.CA.Certificate(), id.CA(), id.Roster()
		if s.CA != nil {
			present, known = s.CA.Certificate().Raw, s.Roster
		}
		if bytes.Equal(present, ca.Raw) && s.CA != nil {
			s.Roster.Merge(ca, next.Roster)
			s.Overruled = union(s.Overruled, next.Overruled)
			return nil
		}
		isSuccessor := next.Roster.HasReplaced(present)
		if invited := firstInvited(known); invited != "" && !isSuccessor && !bytes.Equal(present, ca.Raw) {
			// Version 0.4.0 has recorded no predecessors, but a host shows that the keys belong to this installation.
			advice := "restore newer keys"
			if s.CA != nil && next.CA.Created().After(s.CA.Created()) {
				advice, isSuccessor = "start a host that has the saved CA", a.hasMember(ctx, next, s.hosts())
			}
			if !isSuccessor {
				return fault.New(fault.Precondition, "the saved CA is not the one that %[1]s has joined: %[2]s, or invite the other machines too, or remove %[1]s until after the restore", invited, advice)
			}
		}
		if known.HasReplaced(ca.Raw) {
			next.Overruled = union(next.Overruled, s.Overruled, known.Predecessors(), []string{machines.Fingerprint(present)})
		}
		return s.become(next, isSuccessor)
	})
}

func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// firstInvited returns the name of a machine that has joined by token and is not revoked, or "".
func firstInvited(roster machines.Roster) string {
	for _, key := range slices.Sorted(maps.Keys(roster)) {
		if m := roster[key].Machine; m != nil && m.WasInvited && roster.Admit(m.Subject) == nil {
			return m.Name
		}
	}
	return ""
}

// hasMember reports whether one of the hosts has a certificate from the CA of another state. It changes no host.
func (a *Service) hasMember(ctx context.Context, other *state, hosts config.Hosts) bool {
	found, err := a.readKeys(ctx, other, hosts)
	a.cfg.Log.WithError(err).Debug("looked for hosts with the saved CA")
	return len(found) > 0
}

// ReplaceCA creates a new CA. Pods follow by themselves, and all other machines must join again.
func (a *Service) ReplaceCA(ctx context.Context) error {
	return a.switchCA(ctx, func(s *state) error {
		if s.CA == nil {
			return ErrNotHolder
		}
		return s.replaceCA()
	})
}

func (a *Service) switchCA(ctx context.Context, edit func(*state) error) error {
	if _, err := a.ledger.update(ctx, edit); err != nil {
		return err
	}
	a.isAnnounced.Store(false)
	s, err := a.maintain(ctx)
	if err == nil {
		_, err = a.deliver(ctx, s, false)
	}
	return err
}

// maxPredecessors limits the replacements that a restore can skip without the help of a host.
const maxPredecessors = 16

func (s *state) replaceCA() error {
	next, err := newState()
	if err != nil {
		return err
	}
	if s.CA != nil {
		list := append(slices.Clone(s.Roster.Predecessors()), machines.Fingerprint(s.CA.Certificate().Raw))
		if err := next.put(machines.Record{Predecessors: list[max(0, len(list)-maxPredecessors):]}); err != nil {
			return err
		}
	}
	next.Overruled = s.Overruled
	for _, r := range s.history() {
		if err := next.put(r); err != nil {
			return err
		}
	}
	return s.become(next, false)
}

// maxCarriedLifts leaves most of the space of a new CA free.
const maxCarriedLifts = 200

// history returns the records that a new CA needs about the past. A lifted removal keeps an older state from
// removing that name again, and the record of a router shows that its node has had the master key.
func (s *state) history() (list []machines.Record) {
	lifts := s.Roster.KeysByAge(func(r machines.Record) bool { return r.Removal != nil && r.Removal.IsLifted })
	for _, key := range lifts[max(0, len(lifts)-maxCarriedLifts):] {
		list = append(list, s.Roster[key].Record)
	}
	for _, r := range s.Roster.Select(machines.Record.IsSelfIssuedRouter) {
		list = append(list, machines.Record{Serial: r.Serial, Machine: &machines.Machine{Subject: r.Machine.Subject}})
	}
	return list
}

// become switches to the state of another CA, and carries over the settings, the removals and the last save.
// isSuccessor means that the other CA is the newer one. If it has admitted a removed machine again, that removal is dropped.
func (s *state) become(next *state, isSuccessor bool) error {
	for _, r := range s.Roster {
		isCarried := r.Settings != ""
		switch {
		case r.Removal == nil:
		case !r.Removal.IsLifted:
			isCarried = !isSuccessor || !next.hasAdmittedSince(r.Removal.Name, r.Serial)
		default: // the name was allowed after the keys were saved
			isCarried = next.Roster.IsRemoved(r.Removal.Name) && r.Serial > next.Roster.Removal(r.Removal.Name).Serial
		}
		if isCarried {
			if err := next.put(r.Record); err != nil {
				return err
			}
		}
	}
	next.LastSave = s.LastSave
	*s = *next
	return nil
}

// hasAdmittedSince reports whether a name was allowed or has joined after a serial. In version 0.4.0, a new CA
// dropped all lifted removals, so only the join can remain.
func (s *state) hasAdmittedSince(name string, serial int64) bool {
	return !s.Roster.IsRemoved(name) && len(s.Roster.Select(func(r machines.Record) bool {
		return r.Serial > serial && (r.Machine != nil && r.Machine.Name == name || r.Removal != nil && r.Removal.Name == name)
	})) > 0
}
