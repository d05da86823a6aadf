package authority

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// enforceTimeout lets a host end many publications.
const enforceTimeout = 3 * time.Minute

// visit is the result of a delivery to one host.
type visit struct {
	host config.Host
	machines.HostState
	err error
	// conflict is the result of state.findConflicts.
	conflict error
}

func (v visit) problem() error {
	switch {
	case v.err != nil:
		return fmt.Errorf("cannot update %s: %w", v.host.Name, v.err)
	case v.Refusal != "":
		return fmt.Errorf("%s keeps its previous settings: %s", v.host.Name, v.Refusal)
	}
	return v.conflict
}

// findConflicts returns an error if a host reports a removal that this state lacks, or a later CA that it has left under version 0.5.0.
// The holder cannot adopt such records, because another CA has signed them.
func (s *state) findConflicts(v visit) (replaced error) {
	if slices.ContainsFunc(v.Successors, func(ca string) bool { return !slices.Contains(s.Overruled, ca) }) {
		replaced = fmt.Errorf("%s has returned to a CA that was replaced: run `tarn keys restore` with the newest keys, or else repeat `tarn machines replace-ca`", v.host.Name)
	}
	var refused []string
	for _, r := range v.Roster.Removed() {
		if name := r.Removal.Name; !s.Roster.IsRemoved(name) && r.Serial >= s.Roster.Removal(name).Serial {
			refused = append(refused, name)
		}
	}
	if slices.Sort(refused); refused == nil {
		return replaced
	}
	return errors.Join(replaced, fmt.Errorf("%s refuses %s, which another CA has removed: run `tarn keys restore`, or for each name `tarn machines remove --force` or `tarn machines allow`", v.host.Name, volume.ShortList(refused)))
}

// deliver sends the roster to all hosts that are not removed, and stores any newer records that they have.
func (a *Service) deliver(ctx context.Context, s *state, enforce bool) ([]visit, error) {
	timeout := callTimeout
	if enforce {
		timeout = enforceTimeout
	}
	hosts, delivery := s.hosts(), machines.Delivery{Roster: s.Roster.Shared(), Enforce: enforce}
	visits := make([]visit, len(hosts))
	var all sync.WaitGroup
	for i, h := range hosts {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			reply, err := call(ctx, a, s, h, machines.Deliver, delivery)
			visits[i] = visit{host: h, HostState: reply, err: err}
		})
	}
	all.Wait()
	learn := func(r machines.Roster, ca *certs.Authority) (changed bool) {
		for _, v := range visits {
			changed = r.Merge(ca.Certificate(), v.Roster.Shared()) || changed
		}
		return changed
	}
	if learn(delivery.Roster, s.CA) {
		var err error
		if s, err = a.ledger.change(ctx, func(s *state) error { learn(s.Roster, s.CA); return nil }); err != nil {
			return visits, err
		}
	}
	for i, v := range visits {
		visits[i].conflict = s.findConflicts(v)
	}
	return visits, nil
}

// hosts returns the listed hosts that are not removed.
func (s *state) hosts() config.Hosts {
	return slices.DeleteFunc(slices.Clone(s.shared.Hosts), func(h config.Host) bool { return s.Roster.IsRemoved(h.ID()) })
}

// call verifies the host by its name. It accepts an old address and an expired certificate, which a delivery corrects.
func call[Request, Result any](ctx context.Context, a *Service, s *state, h config.Host, method link.Method[Request, Result], request Request) (result Result, err error) {
	client, err := s.CA.HolderClient(a.cfg.Name, func(leaf *x509.Certificate) error {
		subject, _ := certs.SubjectOf(leaf)
		if subject.Role != certs.Host || subject.Name != h.ID() || leaf.CheckSignatureFrom(s.CA.Certificate()) != nil {
			return fmt.Errorf("the machine has no certificate for %s from this CA: invite it again, or run `tarn keys restore` if this CA is not the newest, or `tarn machines replace-ca` if you have no newer keys", h.Name)
		}
		return s.Roster.Admit(subject)
	})
	if err != nil {
		return result, err
	}
	conn, err := link.Dial(h.Link(), client, a.cfg.DialOptions...)
	if err != nil {
		return result, err
	}
	switch result, err = method.Call(ctx, conn, request); {
	case err == nil || s.hasJoined(h):
	case h.InCluster:
		err = errors.New("its controller has not fetched a certificate: read the log of that pod")
	default:
		err = fmt.Errorf("it has not joined: run `tarn machines invite %s`, or `tarn keys restore` if the CA was lost", h.Name)
	}
	return result, errors.Join(err, conn.Close())
}

// readKeys returns the keys of the hosts that answer, by their IDs, and an error for the others.
func (a *Service) readKeys(ctx context.Context, s *state, hosts config.Hosts) (map[string]machines.Secrets, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, errs := map[string]machines.Secrets{}, make([]error, len(hosts))
	var mu sync.Mutex
	var all sync.WaitGroup
	for i, h := range hosts {
		all.Go(func() {
			keys, err := call(ctx, a, s, h, machines.ReadKeys, machines.None{})
			if err != nil {
				errs[i] = fmt.Errorf("cannot read the keys of %s: %w", h.Name, err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			found[h.ID()] = keys
		})
	}
	all.Wait()
	return found, errors.Join(errs...)
}
