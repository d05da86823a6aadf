package authority

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
)

// state is the stored value of a holder.
type state struct {
	CA     *certs.Authority `json:"ca"`
	Roster machines.Roster  `json:"roster"`
	// Invitations is keyed by the ID of the token.
	Invitations map[string]invitation `json:"invitations,omitempty"`
	// Overruled has the fingerprints of the later CAs that a user has abandoned by restoring this one. Hosts remember
	// them, which is then no problem.
	Overruled []string `json:"overruled,omitempty"`
	// LastSave is not in the roster, because its digests would let each node guess the passwords of backup targets.
	LastSave *keysave.Save `json:"lastSave,omitempty"`

	// shared is the roster's settings.
	shared config.Config
}

// ErrNotHolder is the result of a command on a machine without the CA.
var ErrNotHolder = fault.New(fault.Precondition, "this machine does not hold the CA: run the command in a router's pod or on the first host, or restore the saved keys here")

func parseState(data []byte) (*state, error) {
	s := &state{Invitations: map[string]invitation{}}
	if json.Unmarshal(data, s) != nil || s.CA == nil || s.Roster == nil {
		return nil, errors.New("the CA is damaged: delete it, and restore the saved keys")
	}
	var err error
	s.shared, err = config.ParseShared(s.Roster.Settings())
	return s, err
}

func newState() (*state, error) {
	ca, err := certs.NewAuthority()
	return &state{CA: ca, Roster: machines.Roster{}}, err
}

func (s *state) put(r machines.Record) error { return s.Roster.Put(s.CA, r) }

func (s *state) export() ([]byte, error) {
	return json.Marshal(state{CA: s.CA, Roster: s.Roster, Overruled: s.Overruled})
}

const storeTimeout = 30 * time.Second

// ledger reads and changes a state that several routers can share.
type ledger struct {
	store store.Store
	mu    sync.Mutex
	// last is the result of the last update. It never changes.
	last atomic.Pointer[state]
}

// update applies edit to the stored state. edit can run more than once, and gets a state without a CA if nothing was ever stored.
func (l *ledger) update(ctx context.Context, edit func(*state) error) (s *state, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for range (retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}).Attempts(ctx) {
		if s, err = l.try(ctx, edit); !errors.Is(err, store.ErrConflict) {
			return s, err
		}
	}
	return nil, cmp.Or(err, ctx.Err())
}

func (l *ledger) try(ctx context.Context, edit func(*state) error) (*state, error) {
	stored, version, err := l.store.Load(ctx)
	s, data := &state{}, stored
	if last := l.last.Load(); err == nil && version == "" && last != nil {
		data, err = json.Marshal(last) // a new CA after an accidental deletion would cut off all hosts
	}
	if err == nil && (version != "" || data != nil) {
		s, err = parseState(data)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", l.store, err)
	}
	if err := edit(s); err != nil {
		return nil, err
	}
	if data, err = s.encode(); err == nil && !bytes.Equal(data, stored) {
		if s, err = parseState(data); err == nil {
			err = l.store.Save(ctx, data, version)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot write %s: %w", l.store, err)
	}
	l.last.Store(s)
	return s, nil
}

// change is like update, but returns ErrNotHolder without a CA.
func (l *ledger) change(ctx context.Context, edit func(*state) error) (*state, error) {
	return l.update(ctx, func(s *state) error {
		if s.CA == nil {
			return ErrNotHolder
		}
		return edit(s)
	})
}

func (l *ledger) read(ctx context.Context) (*state, error) {
	return l.change(ctx, func(*state) error { return nil })
}
