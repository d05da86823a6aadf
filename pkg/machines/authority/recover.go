package authority

import (
	"bytes"
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/machines"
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

// Restore makes this machine a holder of a saved CA. It keeps all removals, and reads later ones from the hosts.
// It replaces another CA only if no machine has joined that one by token.
func (a *Service) Restore(ctx context.Context, saved []byte) error {
	id := a.cfg.Identity
	return a.switchCA(ctx, func(s *state) error {
		old, err := parseState(saved)
		if err != nil {
			return err
		}
		ca, known := old.CA.Certificate(), s.Roster
		isSame := bytes.Equal(id.CA(), ca.Raw)
		if s.CA == nil {
			known = id.Roster()
		} else if isSame = s.CA.Certificate().Equal(ca); isSame {
			s.Roster.Merge(ca, old.Roster)
			return nil
		}
		for _, r := range known {
			if r.Machine != nil && r.Machine.WasInvited && !isSame {
				return fault.New(fault.Precondition, "the saved CA is not the one that %s has joined: restore newer keys, or invite the other machines too", r.Machine.Name)
			}
		}
		return s.become(old)
	})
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

func (s *state) replaceCA() error {
	next, err := newState()
	if err != nil {
		return err
	}
	return s.become(next)
}

// become switches to the state of another CA, and carries over the removals and the settings.
func (s *state) become(next *state) error {
	for _, r := range s.Roster {
		if r.Settings != "" || r.Removal != nil && !r.Removal.IsLifted {
			if err := next.put(r.Record); err != nil {
				return err
			}
		}
	}
	*s = *next
	return nil
}
