package authority

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// The states of a Row.
const (
	Joined    = "joined"
	NotJoined = "not joined"
	Invited   = "invited"
	Removed   = "removed"
	// Outdated is the state of a host that has not taken the last delivery.
	Outdated = "outdated"
)

// Row describes a machine in one role. The role is empty for a removed name that never had a certificate.
type Row struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Address string `json:"address,omitempty"`
	State   string `json:"state"`
	HoldsCA bool   `json:"holdsCA"`
	// Notes has the problems and the shared credentials of a host.
	Notes []string `json:"notes,omitempty"`
}

// List returns all machines by name. It calls each host.
func (a *Service) List(ctx context.Context) ([]Row, error) {
	s, err := a.ledger.read(ctx)
	if err != nil {
		return nil, err
	}
	visits, err := a.deliver(ctx, s, false)
	rows := a.ledger.last.Load().list()
	for _, v := range visits {
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Role == certs.Host && r.Name == v.host.ID() && r.State == Joined })
		if i < 0 {
			continue
		}
		if err := v.problem(); err != nil {
			rows[i].State, rows[i].Notes = Outdated, []string{err.Error()}
		}
		for _, text := range v.Shared {
			rows[i].Notes = append(rows[i].Notes, v.host.Name+" "+text)
		}
	}
	return rows, err
}

func (s *state) list() (list []Row) {
	rows, named := map[certs.Subject]*Row{}, map[string]bool{}
	row := func(role, name string) *Row {
		key := certs.Subject{Role: role, Name: name}
		rows[key], named[name] = cmp.Or(rows[key], &Row{Name: name, Role: role, State: NotJoined}), true
		return rows[key]
	}
	for _, h := range s.shared.Hosts {
		row(certs.Host, h.ID()).Address = h.Address
	}
	for _, i := range s.Invitations {
		if i.isOpen() {
			row(i.Role, i.Name).State = Invited
		}
	}
	for _, record := range s.Roster {
		if m := record.Machine; m != nil {
			r := row(m.Role, m.Name)
			if m.Role == certs.Host && r.Address == "" && s.Roster.Admit(m.Subject) == nil {
				r.Notes = []string{m.Name + " is no longer in hosts, but its certificate is valid until you remove the machine"}
			}
			if r.HoldsCA = m.HoldsCA; s.Roster.Admit(m.Subject) == nil && !record.IsFormerRouter() {
				r.State = Joined
			}
		}
	}
	for _, record := range s.Roster.Removed() {
		if !named[record.Removal.Name] {
			row("", record.Removal.Name)
		}
	}
	for _, r := range rows {
		if s.Roster.IsRemoved(r.Name) {
			r.State = Removed
		}
		list = append(list, *r)
	}
	slices.SortFunc(list, func(a, b Row) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Role, b.Role)) })
	return list
}

// checkAllListed returns an error for each host that has joined by token, but is missing from the list.
func (s *state) checkAllListed() (err error) {
	for _, key := range s.Roster.KeysByAge(func(r machines.Record) bool {
		return r.Machine != nil && r.Machine.Role == certs.Host && r.Machine.WasInvited
	}) {
		m := s.Roster[key].Machine
		if _, isListed := s.shared.Hosts.Find(m.Name); !isListed && s.Roster.Admit(m.Subject) == nil {
			err = errors.Join(err, fmt.Errorf("%[1]s has joined, but is no longer in hosts: add it again, or run `tarn machines remove %[1]s`, which also locks out any node with that name", m.Name))
		}
	}
	return err
}
