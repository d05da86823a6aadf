package authority

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// Pods is the part of a Service for the key service. It implements keyservice.Authority.
type Pods struct{ ledger *ledger }

// Pods returns the service's part for the key service.
func (a *Service) Pods() Pods { return Pods{&a.ledger} }

// Issue returns a machines.Grant as JSON, for a pod whose node the caller has verified. The roster lists a limited
// number of node pods. If it is full, only a pod's first request displaces the oldest entry, because the repeated
// requests of a large cluster would keep rewriting it. An unlisted pod still gets its grant.
func (p Pods) Issue(ctx context.Context, role, node string, publicKey []byte, isRepeated bool) ([]byte, error) {
	var g machines.Grant
	_, err := p.ledger.change(ctx, func(s *state) (err error) {
		if h, _ := s.shared.Hosts.Find(node); role == certs.Host && !h.InCluster {
			return fmt.Errorf("%s is not a storage host in the cluster: add it to hosts, with inCluster", node)
		}
		subject := s.Roster.Subject(role, node)
		if g, err = s.issue(subject, publicKey); err != nil {
			return err
		}
		known := s.Roster.Machine(role, node)
		if known != nil && known.Subject == subject {
			return nil
		}
		if known == nil && isRepeated && role == certs.Node {
			if hasRoom, err := s.hasRoomForPod(); !hasRoom || err != nil {
				return err
			}
		}
		return s.put(machines.Record{Machine: &machines.Machine{Subject: subject}})
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(g)
}

// Admit returns an error if a node is removed.
func (p Pods) Admit(ctx context.Context, node string) error {
	s, err := p.ledger.read(ctx)
	if err != nil {
		return err
	}
	return s.Roster.Admit(s.Roster.Subject(certs.Node, node))
}

// Stamp returns a text that changes whenever the pods must fetch a new grant. It omits the removals of nodes and
// routers, because only hosts act on those, and hosts get a delivery.
func (p Pods) Stamp(ctx context.Context) (string, error) {
	s, err := p.ledger.read(ctx)
	if err != nil {
		return "", err
	}
	removals := s.Roster.Select(func(r machines.Record) bool {
		if r.Removal == nil {
			return false
		}
		_, isListed := s.shared.Hosts.Find(r.Removal.Name)
		return r.Removal.IsLifted || isListed || s.Roster.Machine(certs.Host, r.Removal.Name) != nil
	})
	text, err := json.Marshal([]any{s.CA.Certificate().Raw, s.Roster.Settings(), removals})
	return fmt.Sprintf("%x", sha256.Sum256(text)), err
}

// DeriveSecret returns a secret that all holders have.
func (p Pods) DeriveSecret(purpose string) ([]byte, error) {
	if s := p.ledger.last.Load(); s != nil {
		return s.CA.DeriveSecret(purpose)
	}
	return nil, fmt.Errorf("%s has not been read yet", p.ledger.store)
}
