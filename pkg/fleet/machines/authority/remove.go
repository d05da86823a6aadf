package authority

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Outcome lists what a removal has not achieved.
type Outcome struct {
	// Open describes the access that the machine keeps, and Missed the hosts that have not confirmed the removal.
	Open   []string `json:"open,omitempty"`
	Missed []string `json:"missed,omitempty"`
	// Warnings describes what else has stopped working, or is uncertain.
	Warnings []string `json:"warnings,omitempty"`
}

// Target names a machine to remove. Force accepts a name that never had a certificate.
type Target struct {
	Name  string `json:"name"`
	Force bool   `json:"force,omitempty"`
}

// Remove locks out a machine in all its roles. It is safe to repeat.
func (a *Service) Remove(ctx context.Context, t Target) (o Outcome, err error) {
	name, err := volume.NodeName(t.Name)
	if err != nil {
		return o, err
	}
	s, err := a.ledger.change(ctx, func(s *state) error {
		switch {
		case name == a.cfg.Name:
			return fault.New(fault.Precondition, "%s holds the CA, and cannot remove itself: run the command on another holder, or first move the CA with `tarn keys restore`", name)
		case s.Roster.IsRemoved(a.cfg.Name):
			return fault.New(fault.Precondition, "%s was removed, and cannot remove other machines: run the command on another holder", a.cfg.Name)
		case !t.Force && !slices.ContainsFunc(s.list(), func(r Row) bool { return r.Name == name }):
			return fault.New(fault.NotFound, "no machine is named %s: see `tarn machines list`, or pass --force to lock out that name anyway", name)
		case !s.Roster.IsRemoved(name) && len(s.Roster.Removed()) >= maxRemovals:
			return fault.New(fault.Exhausted, "%d machines are removed, which is the limit: allow those that were not stolen", maxRemovals)
		}
		maps.DeleteFunc(s.Invitations, func(_ string, i invitation) bool { return i.Name == name })
		return s.put(machines.Record{Removal: &machines.Removal{Name: name}})
	})
	if err != nil {
		return o, err
	}
	a.cfg.Log.WithField("machine", name).Info("removed a machine")
	visits, err := a.deliver(ctx, s, true)
	o.Open = append(s.secretsOf(name), a.sharedNodeKeys(ctx)...)
	if s.Roster.Machine(certs.Router, name) != nil {
		o.Warnings = []string{name + " has run a router, and any router there stops serving: make sure that another one runs, and in a cluster set router.nodeNames to other nodes"}
	} else if len(s.Roster.Select(machines.Record.IsSelfIssuedRouter)) >= machines.MaxRouters {
		o.Warnings = []string{fmt.Sprintf("cannot tell whether %s has had the CA, because only the last %d routers are known: if a router has run there, treat it as a stolen host", name, machines.MaxRouters)}
	}
	for _, v := range visits {
		if v.err == nil && !v.Roster.IsRemoved(name) {
			v.err = errors.New("it has a later record that allows the machine: repeat the command")
		}
		if v.err != nil {
			o.Missed = append(o.Missed, v.host.Name+": "+v.err.Error())
		}
		for _, text := range v.Shared {
			o.Open = append(o.Open, v.host.Name+" "+text)
		}
	}
	return o, errors.Join(err, a.cfg.Identity.Merge(s.Roster.Shared()))
}

func (a *Service) sharedNodeKeys(ctx context.Context) []string {
	if a.cfg.NodeKeys == nil {
		return nil
	}
	switch _, version, err := a.cfg.NodeKeys.Load(ctx); {
	case err != nil:
		return []string{fmt.Sprintf("cannot check for %s: %v", a.cfg.NodeKeys, err)}
	case version != "":
		return []string{fmt.Sprintf("each node could read all keys in %s: delete it, and rotate the master key", a.cfg.NodeKeys)}
	}
	return nil
}

// secretsOf describes the shared secrets that a machine has had.
func (s *state) secretsOf(name string) (list []string) {
	host, router := s.Roster.Machine(certs.Host, name), s.Roster.Machine(certs.Router, name)
	if _, isListed := s.shared.Hosts.Find(name); isListed || host != nil || router != nil {
		list = append(list, name+" had the master key, and possibly the KMS keys and backup passwords: unless you erase it, rotate them")
	}
	if h, _ := s.shared.Hosts.Find(name); h.Failover.IsSet() {
		list = append(list, name+" had its pair's key: unless you erase it, keep it from the networks of corosync and DRBD")
	}
	if host != nil && host.HoldsCA || router != nil && router.HoldsCA {
		list = append(list, name+" had the CA, and can issue certificates: unless you erase it, run `tarn machines replace-ca`")
	}
	return list
}

// Allow lets a removed name join again. Its old certificates stay revoked.
func (a *Service) Allow(ctx context.Context, name string) error {
	name, err := volume.NodeName(name)
	if err != nil {
		return err
	}
	s, err := a.ledger.read(ctx)
	if err != nil {
		return err
	}
	if err := a.CheckNotRemoved(); err != nil { // no host would take the delivery
		return err
	}
	visits, err := a.deliver(ctx, s, false)
	if err != nil {
		return err
	}
	s, err = a.ledger.change(ctx, func(s *state) error {
		// A host also keeps the removals of an earlier CA.
		if !s.Roster.IsRemoved(name) && !slices.ContainsFunc(visits, func(v visit) bool { return v.Roster.IsRemoved(name) }) {
			return fault.New(fault.NotFound, "%s is not removed: see `tarn machines list`", name)
		}
		if err := s.checkRoomFor(name); err != nil {
			return err
		}
		lift := machines.Record{Serial: time.Now().UnixMilli(), Removal: &machines.Removal{Name: name, IsLifted: true}}
		for _, v := range visits { // the clock of that CA can have been ahead
			if v.Roster.IsRemoved(name) {
				lift.Serial = max(lift.Serial, v.Roster.Removal(name).Serial+1)
			}
		}
		return s.put(lift)
	})
	if err == nil {
		_, err = a.deliver(ctx, s, false)
	}
	return err
}
