package authority

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
)

const joinTimeout = 2 * time.Minute

// tryJoin completes or refuses the join of a machine that waits at an address. Usually none does.
func (a *Service) tryJoin(ctx context.Context, address string) {
	if a.CheckNotRemoved() != nil { // the hosts would not pass on their keys
		return
	}
	if _, isBusy := a.joining.LoadOrStore(address, true); isBusy {
		return
	}
	defer a.joining.Delete(address)
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var tokenID atomic.Value
	conn, err := a.dialOnce(address, &tokenID)
	if err == nil {
		defer conn.Close() //nolint:errcheck // all calls have ended
		_, err = machines.Greet.Call(ctx, conn, machines.None{})
	}
	log := a.cfg.Log.WithField("address", address)
	if err != nil || tokenID.Load() == "" {
		log.WithError(err).Debug("no machine waits to join")
		return
	}
	if err := a.admit(ctx, conn, tokenID.Load().(string), address); errors.Is(err, errEarly) || errors.Is(err, errUnknownToken) && a.hasPartner() {
		_, sendErr := machines.Postpone.Call(ctx, conn, err.Error())
		log.WithError(errors.Join(err, sendErr)).Debug("postponed a join")
		return
	} else if err != nil {
		_, sendErr := machines.Refuse.Call(ctx, conn, err.Error())
		log.WithError(err).WithField("notified", sendErr == nil).Warn("a join has failed")
		return
	}
	log.Info("a machine has joined")
}

// dialOnce returns a connection that cannot reconnect, so the keys reach only the machine that gave the proof. It
// stores the ID of the server's token in tokenID. It also completes the handshake with a running daemon, which has no
// token, because that daemon would log each refused handshake.
func (a *Service) dialOnce(address string, tokenID *atomic.Value) (*grpc.ClientConn, error) {
	client, err := a.ledger.last.Load().CA.HolderClient(a.cfg.Name, func(leaf *x509.Certificate) error {
		if id := token.IDOf(leaf); !tokenID.CompareAndSwap(nil, id) && tokenID.Load() != id {
			return errors.New("another machine has answered")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	own := client.Certificates[0]
	var hasConnected atomic.Bool
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if hasConnected.Swap(true) {
			return nil, errors.New("the connection was interrupted")
		}
		return &own, nil
	}
	return link.Dial(address, client, a.cfg.DialOptions...)
}

func (a *Service) admit(ctx context.Context, conn *grpc.ClientConn, tokenID, address string) error {
	s, err := a.ledger.read(ctx)
	if err != nil {
		return err
	}
	i, err := s.redeem(tokenID, address, nil)
	if err != nil {
		return err
	}
	if err := a.awaitPods(ctx, s, i); err != nil {
		return err
	}
	key, err := a.chapKey(ctx, s, i)
	if err != nil {
		return err
	}
	proposal := machines.Proposal{Role: i.Role, Name: i.Name, Time: time.Now(), Settings: s.Roster.Settings(), Challenge: rand.Text()}
	proposal.CA, proposal.Overruled = s.CA.Certificate().Raw, s.Overruled
	if key != nil {
		proposal.KeyFingerprint = key.Fingerprint()
	}
	application, err := machines.Propose.Call(ctx, conn, proposal)
	if err != nil {
		return err
	}
	if !certs.IsProven(application.PublicKey, proposal.Challenge, application.Proof) { // the public key is no secret
		return errors.New("the machine does not have the private key that it has named")
	}
	if _, err := s.redeem(tokenID, address, application.PublicKey); err != nil {
		return err
	}
	w := machines.Welcome{CHAPKey: key}
	if i.Role == certs.Host {
		if err := a.equipHost(ctx, s, i.Name, application, &w); err != nil {
			return err
		}
	}
	_, err = a.ledger.change(ctx, func(s *state) (err error) {
		if i, err = s.redeem(tokenID, address, application.PublicKey); err == nil {
			w.Grant, err = s.use(tokenID, i, application.PublicKey, w.Authority != nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, role := range []string{certs.Host, certs.Node, certs.Router} {
		if m := w.Roster.Machine(role, i.Name); m != nil && m.WasInvited && w.Roster.Admit(m.Subject) != nil {
			w.Warnings = append(w.Warnings, fmt.Sprintf("the certificate of the %s %s is revoked: if it is in use, run `tarn machines invite %[2]s --role %[1]s`", role, i.Name))
		}
	}
	_, err = machines.Admit.Call(ctx, conn, w)
	return err
}

// use binds a token to a key, and revokes the certificates of any earlier machine with that name.
func (s *state) use(tokenID string, i invitation, publicKey []byte, holdsCA bool) (machines.Grant, error) {
	earlier := s.Roster.Machine(i.Role, i.Name)
	// Revoke only if the earlier certificate is still valid, because a revocation covers all roles of a name. If a
	// machine with two roles joins again, the join of each role would otherwise lock out the other.
	hasCertificate := earlier != nil && !machines.Record{Machine: earlier}.IsFormerRouter() && s.Roster.Admit(earlier.Subject) == nil
	if hasCertificate && i.UsedBy == nil {
		if err := s.revoke(i); err != nil {
			return machines.Grant{}, err
		}
	}
	subject := s.Roster.Subject(i.Role, i.Name)
	i.UsedBy, i.UsedIn = publicKey, &subject.Epoch
	s.Invitations[tokenID] = i
	return s.enter(machines.Machine{
		Subject: subject, WasInvited: true, HoldsCA: holdsCA || earlier != nil && earlier.HoldsCA, Token: shortID(tokenID),
	}, publicKey)
}

// revoke starts a new epoch for an invited name. The tokens for its other roles stay valid.
func (s *state) revoke(i invitation) error {
	current := maps.Clone(s.Invitations)
	maps.DeleteFunc(current, func(_ string, other invitation) bool {
		return other.Name != i.Name || other.Standing != s.standingOf(other.Role, other.Name)
	})
	// The record is dated at the invitation. If the name has been removed since, and only a host has that removal so
	// far, the removal is newer and wins when the rosters merge.
	err := s.put(machines.Record{Serial: i.Serial, Removal: &machines.Removal{Name: i.Name, IsLifted: true}})
	for id, other := range current {
		other.Standing = s.standingOf(other.Role, other.Name)
		s.Invitations[id] = other
	}
	return err
}

// chapKey returns the key for a machine, or nil if no master key exists and the machine may join without it.
func (a *Service) chapKey(ctx context.Context, s *state, i invitation) (chap.Key, error) {
	text, version, err := a.cfg.MasterKey.Load(ctx)
	if err == nil && version == "" {
		// The first host can have volumes already, so its key must become that of all.
		if founder := s.shared.KeyFounder(); founder != "" && (founder != i.Name || i.Role != certs.Host) {
			err = fmt.Errorf("the master key comes from the first host: start or join %s first", founder)
			if h, _ := s.shared.Hosts.Find(founder); h.InCluster { // its pod requests the key after its certificate
				err = fmt.Errorf("%w: the master key comes from the first host: read the log of the controller on %s, or restore the saved keys", errEarly, founder)
			}
		}
		return nil, err
	}
	master, parseErr := chap.ParseKey(string(text))
	if err := cmp.Or(err, parseErr); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", a.cfg.MasterKey, err)
	}
	if i.Role == certs.Node {
		return chap.NodeKey(master, i.Name), nil
	}
	return master, nil
}
