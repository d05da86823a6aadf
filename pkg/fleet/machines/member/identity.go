// Package member keeps a machine's own certificate, its copy of the roster and its shared settings current.
package member

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// state is the content of an identity's file. It is one file, so that a crash cannot separate a key from its certificate.
type state struct {
	Key certs.Key `json:"key"`
	machines.Grant
	// JoinKey is the key for the token with the ID JoinToken.
	JoinToken string    `json:"joinToken,omitempty"`
	JoinKey   certs.Key `json:"joinKey,omitzero"`
	// Former is ordered from the oldest CA to the newest.
	Former []formerCA `json:"former,omitempty"`
}

// Identity is what a machine stores about itself and the others. It is safe for concurrent use.
type Identity struct {
	file   string
	isHost bool
	tls    *certs.Source
	// mu serializes the changes. Each replaces the whole state, so readers never wait for a disk.
	mu    sync.Mutex
	state atomic.Pointer[state]
	// isRefusingCA is true if the last grant of the key service was from a replaced CA.
	isRefusingCA atomic.Bool
}

// Open reads the identity, which is empty if the file is missing, and keeps it current in source. In a
// container, call Open before the chroot, and change the identity only afterwards.
func Open(c config.Config, source *certs.Source) (*Identity, error) {
	id, s := &Identity{file: filepath.Join(c.StateDir, "identity-"+c.Role()+".json"), isHost: c.Role() == certs.Host, tls: source}, &state{}
	_, err := atomicfile.ReadRecord(filepath.Join(c.HostRoot, id.file), s)
	if atomicfile.IsDamaged(err) && c.KeyService.Dir != "" {
		s, err = &state{}, nil // the pod fetches a new identity
	}
	if err == nil {
		err = id.use(s, func() error { return nil })
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w: if it is damaged, delete it and repeat `tarn join`", id.file, err)
	}
	return id, nil
}

// use validates a state, calls save, and then makes the state current.
func (id *Identity) use(s *state, save func() error) error {
	ca, caErr := x509.ParseCertificate(s.CA)
	cert, err := s.Key.With(s.Certificate, s.CA)
	if err := cmp.Or(caErr, err); err != nil && s.CA != nil {
		return err
	}
	if err := save(); err != nil {
		return fmt.Errorf("cannot write %s: %w", id.file, err)
	}
	if id.state.Store(s); s.CA != nil {
		id.tls.Set(id.file, cert, ca, s.Roster.Admit)
	}
	return nil
}

// change stores a copy of the state if edit reports a change.
func (id *Identity) change(edit func(*state) (changed bool, err error)) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	s := *id.state.Load()
	s.Roster = maps.Collect(maps.All(s.Roster))
	if changed, err := edit(&s); !changed || err != nil {
		return err
	}
	return id.use(&s, func() error {
		text, err := atomicfile.EncodeRecord(s)
		if err := cmp.Or(err, atomicfile.MkdirAll(filepath.Dir(id.file), 0o700)); err != nil {
			return err
		}
		return atomicfile.Replace(id.file, text, 0o600)
	})
}

// CA returns the CA's certificate in DER form, or nil if the machine has no certificate.
func (id *Identity) CA() []byte { return id.state.Load().CA }

// Subject returns the subject of the machine's certificate, or the zero value.
func (id *Identity) Subject() (s certs.Subject) {
	if leaf, err := x509.ParseCertificate(id.state.Load().Certificate); err == nil {
		s, _ = certs.SubjectOf(leaf)
	}
	return s
}

// IsDue reports whether the certificate of a machine that serves no address should be renewed.
func (id *Identity) IsDue() bool {
	leaf, err := x509.ParseCertificate(id.state.Load().Certificate)
	return err != nil || certs.IsDue(leaf, nil)
}

// Roster returns the records, which the caller must not change.
func (id *Identity) Roster() machines.Roster { return id.state.Load().Roster }

// IsRemoved reports whether a machine is locked out.
func (id *Identity) IsRemoved(name string) bool { return id.Roster().IsRemoved(name) }

// KeyFor returns a new key, or the earlier one for the same token. A token works for only one key, and a
// join must be able to continue after a crash.
func (id *Identity) KeyFor(tokenID string) (certs.Key, error) {
	err := id.change(func(s *state) (changed bool, err error) {
		if changed = s.JoinToken != tokenID; changed {
			s.JoinToken = tokenID
			s.JoinKey, err = certs.NewKey()
		}
		return changed, err
	})
	return id.state.Load().JoinKey, err
}

// Enroll replaces the key and the certificate with new ones.
func (id *Identity) Enroll(issue func(publicKey []byte) (machines.Grant, error)) error {
	key, err := certs.NewKey()
	if err != nil {
		return err
	}
	g, err := issue(key.Public)
	if err != nil {
		return err
	}
	return id.Install(key, g)
}

// EnrollJSON is like Enroll for the response of the key service.
func (id *Identity) EnrollJSON(fetch func(publicKey []byte) ([]byte, error)) error {
	err := id.Enroll(func(publicKey []byte) (g machines.Grant, err error) {
		text, err := fetch(publicKey)
		if err == nil {
			err = json.Unmarshal(text, &g)
		}
		return g, err
	})
	if err == nil || errors.Is(err, errReplacedCA) {
		id.isRefusingCA.Store(err != nil)
	}
	return err
}

// Install stores a certificate, unless its CA was replaced. A host keeps its removals, even if the CA is another one. Other machines take only
// the grant's records, because no holder reads theirs: a record that only they had would lock out a host silently.
func (id *Identity) Install(key certs.Key, g machines.Grant) error {
	return id.change(func(s *state) (bool, error) {
		if err := s.checkNotReplaced(g.CA, g.Overruled); err != nil {
			return false, err
		}
		var remembered machines.Roster
		if id.isHost {
			remembered = s.switchCA(g.CA)
		} else {
			s.CA, s.Roster = g.CA, machines.Roster{}
		}
		s.Key, s.Certificate = key, g.Certificate
		_, oldErr := s.merge(remembered)
		_, err := s.merge(g.Roster)
		return true, cmp.Or(oldErr, err, s.check(g.Certificate))
	})
}

// Merge stores the newer records, among which can be a renewed certificate.
func (id *Identity) Merge(r machines.Roster) error {
	own := id.Subject()
	return id.change(func(s *state) (bool, error) {
		changed, err := s.merge(r)
		if m := s.Roster.Machine(own.Role, own.Name); m != nil && !bytes.Equal(m.Certificate, s.Certificate) && s.check(m.Certificate) == nil {
			s.Certificate, changed = m.Certificate, true
		}
		return changed, err
	})
}

func (s *state) merge(r machines.Roster) (changed bool, err error) {
	ca, err := x509.ParseCertificate(s.CA)
	if err != nil {
		return false, certs.ErrNoCertificate
	}
	changed = s.Roster.Merge(ca, r.Shared())
	s.Roster.DropOldRouters()
	return changed, nil
}

// check returns an error if a certificate would not work on this machine.
func (s *state) check(leaf []byte) error {
	cert, err := s.Key.With(leaf, s.CA)
	if err == nil && time.Now().After(cert.Leaf.NotAfter) {
		return fmt.Errorf("the new certificate expired on %s: correct the clock of this machine or of the CA's holder", cert.Leaf.NotAfter.Format(time.DateOnly))
	}
	return err
}

// HoldsCA reports whether the roster lists a machine as a holder of the CA.
func (id *Identity) HoldsCA(s certs.Subject) bool {
	m := id.Roster().Machine(s.Role, s.Name)
	return m != nil && m.Subject == s && m.HoldsCA
}
