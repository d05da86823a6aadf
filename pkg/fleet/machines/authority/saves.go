package authority

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
)

// Saves is the part of a Service that tracks `tarn keys save`.
type Saves struct{ holder *Service }

// Saves returns the service's part for saved keys.
func (a *Service) Saves() Saves { return Saves{a} }

// Record stores a save.
func (v Saves) Record(ctx context.Context, save keysave.Save) error {
	_, err := v.holder.ledger.change(ctx, func(s *state) error {
		s.LastSave = save.After(s.LastSave)
		return nil
	})
	return err
}

// Last returns the last save according to the last reading of the state, or nil.
func (v Saves) Last(context.Context) (*keysave.Save, error) {
	if s := v.holder.ledger.last.Load(); s != nil {
		return s.LastSave, nil
	}
	return nil, nil
}

// Present returns the keys that a save would contain now, and an error for those that it cannot read.
func (v Saves) Present(ctx context.Context) (keysave.Keys, error) {
	a := v.holder
	s, err := a.ledger.read(ctx)
	if err != nil {
		return nil, err
	}
	var master chap.Key
	text, version, err := a.cfg.MasterKey.Load(ctx)
	if err == nil && version != "" {
		master, err = chap.ParseKey(string(text))
	}
	hosts, missed := a.readKeys(ctx, s, s.hosts())
	keys := keysave.Of(master, hosts)
	keys.AddCA(s.CA.Certificate().Raw, s.Roster)
	return keys, errors.Join(err, missed)
}

// AddSavedCA adds the content of a result of Export to keys.
func AddSavedCA(keys keysave.Keys, saved []byte) error {
	s, err := parseState(saved)
	if err == nil {
		keys.AddCA(s.CA.Certificate().Raw, s.Roster)
	}
	return err
}
