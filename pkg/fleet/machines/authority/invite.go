package authority

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const maxValidity = 7 * 24 * time.Hour

// invitation is what a holder stores about a token.
type invitation struct {
	Role    string    `json:"role"`
	Name    string    `json:"name"`
	Address string    `json:"address"`
	Expires time.Time `json:"expires"`
	// UsedBy is the public key of the machine that has joined.
	UsedBy []byte `json:"usedBy,omitempty"`
	// UsedIn is the epoch of that machine's certificate. Version 0.4.0 stores none.
	UsedIn *int64 `json:"usedIn,omitempty"`
	// Standing is the result of state.standingOf at the invitation. Version 0.4.0 stores none.
	Standing string `json:"standing,omitempty"`
	// Serial is the time of the invitation, like machines.Record.Serial.
	Serial int64 `json:"serial,omitempty"`
}

func (i invitation) isOpen() bool { return i.UsedBy == nil && time.Now().Before(i.Expires) }

// Guest describes a machine to invite. A host has its address in the list of hosts.
type Guest struct {
	Role     string        `json:"role"`
	Name     string        `json:"name"`
	Address  string        `json:"address,omitempty"`
	ValidFor time.Duration `json:"validFor"`
}

// Invite returns a token, and withdraws any earlier token for the machine.
func (a *Service) Invite(ctx context.Context, g Guest) (text string, err error) {
	if g.Name, err = volume.NodeName(g.Name); err != nil {
		return "", err
	}
	switch {
	case g.ValidFor < time.Second || g.ValidFor > maxValidity:
		return "", fault.New(fault.Invalid, "--valid-for is %s; it must be from 1s to 7d", g.ValidFor)
	case g.Role == a.cfg.Role && g.Name == a.cfg.Name:
		return "", fault.New(fault.Invalid, "%s holds the CA, and needs no token", g.Name)
	}
	if !a.isAnnounced.Load() { // the daemon has just started, possibly with a longer list
		if _, err := a.maintain(ctx); err != nil {
			return "", err
		}
	}
	_, err = a.ledger.change(ctx, func(s *state) error {
		address, err := s.addressOf(g)
		if err := cmp.Or(err, s.Roster.Admit(s.Roster.Subject(g.Role, g.Name))); err != nil {
			return err
		}
		if err := s.checkRoomFor(g.Name); err != nil && s.Roster.Machine(g.Role, g.Name) == nil {
			return err
		}
		maps.DeleteFunc(s.Invitations, func(_ string, i invitation) bool { return i.Role == g.Role && i.Name == g.Name })
		if len(s.Invitations) >= maxInvitations {
			return fault.New(fault.Exhausted, "there are %d recent tokens, which is the limit: wait until some have expired", maxInvitations)
		}
		i := invitation{Role: g.Role, Name: g.Name, Address: address.String(), Expires: time.Now().Add(g.ValidFor)}
		i.Standing, i.Serial = s.standingOf(g.Role, g.Name), time.Now().UnixMilli()
		t := token.New(s.CA.Certificate(), i.Expires, address.Port())
		s.Invitations[t.ID()], text = i, t.Text()
		return nil
	})
	return text, err
}

// addressOf returns where a guest waits for the call.
func (s *state) addressOf(g Guest) (none netip.AddrPort, _ error) {
	switch h, isListed := s.shared.Hosts.Find(g.Name); {
	case g.Role == certs.Node || g.Role == certs.Router:
		if withPort, err := netip.ParseAddrPort(g.Address); err == nil && withPort.Port() != 0 {
			return withPort, nil
		}
		address, err := netip.ParseAddr(strings.Trim(g.Address, "[]"))
		if err != nil {
			return none, fault.New(fault.Invalid, "--at is %q; it must be the IP address of the %s", volume.Printable(g.Address), g.Role)
		}
		return netip.AddrPortFrom(address, config.DefaultRouterPort), nil
	case g.Role != certs.Host:
		return none, fault.New(fault.Invalid, "--role is %q; it must be host, node or router", volume.Printable(g.Role))
	case !isListed:
		return none, fault.New(fault.NotFound, "hosts has no entry for %s: add one, and upgrade the chart or restart Tarn; for a node, pass --role node", g.Name)
	case h.InCluster:
		return none, fault.New(fault.Invalid, "%s is in the cluster, and needs no token", g.Name)
	case g.Address != "":
		return none, fault.New(fault.Invalid, "a host has its address in hosts: omit --at")
	default:
		return netip.ParseAddrPort(h.Link())
	}
}

// awaited returns the addresses of the matching invitations.
func (a *Service) awaited(matches func(invitation) bool) (addresses []string) {
	if s := a.ledger.last.Load(); s != nil {
		for _, i := range s.Invitations {
			if matches(i) {
				addresses = append(addresses, i.Address)
			}
		}
	}
	return addresses
}

const remedy = "create a new one with `tarn machines invite`"

var (
	errUnknownToken = errors.New("the token was replaced, withdrawn or has expired: " + remedy)
	errUsedToken    = errors.New("the token was already used: " + remedy)
)

// shortID returns the part of a token's ID for machines.Machine.Token.
func shortID(tokenID string) string { return fmt.Sprintf("%.16s", tokenID) }

// hasPartner reports whether another host holds the CA. Unlike routers, hosts do not share their tokens.
func (a *Service) hasPartner() bool {
	return len(a.ledger.last.Load().Roster.Select(func(r machines.Record) bool {
		return r.Machine != nil && r.Machine.HoldsCA && r.Machine.Role == certs.Host && r.Machine.Name != a.cfg.Name
	})) > 0
}

// redeem returns the invitation of a token that a machine presents at an address. publicKey is nil before the machine has applied.
func (s *state) redeem(tokenID, address string, publicKey []byte) (invitation, error) {
	i, isKnown := s.Invitations[tokenID]
	m := s.Roster.Machine(i.Role, i.Name)
	// After a restore of etcd, only the record that a host has sent back shows that the token was used.
	if i.UsedBy == nil && m != nil && m.Token == shortID(tokenID) {
		i.UsedBy, i.UsedIn = publicKeyOf(m), &m.Epoch
	}
	switch {
	case !isKnown:
		return i, errUnknownToken
	case time.Now().After(i.Expires):
		return i, fmt.Errorf("the token expired at %s: %s", i.Expires.UTC().Format(time.RFC3339), remedy)
	case i.Address != address:
		return i, fmt.Errorf("the token is for %s at %s: use it there, or %s", i.Name, i.Address, remedy)
	case s.isWithdrawn(tokenID, i):
		return i, fmt.Errorf("%s was removed, or has joined with another token: %s", i.Name, remedy)
	case i.UsedBy != nil && publicKey != nil && !bytes.Equal(i.UsedBy, publicKey):
		return i, errUsedToken
	default:
		return i, s.Roster.Admit(s.Roster.Subject(i.Role, i.Name))
	}
}

// isWithdrawn reports whether the machine was removed, or has joined with another token, since the invitation.
// The roster must show that, because the other host of a pair cannot delete this holder's tokens.
func (s *state) isWithdrawn(tokenID string, i invitation) bool {
	if i.UsedBy == nil {
		return i.Standing != "" && i.Standing != s.standingOf(i.Role, i.Name)
	}
	m := s.Roster.Machine(i.Role, i.Name)
	isRevoked := i.UsedIn != nil && *i.UsedIn != s.Roster.Subject(i.Role, i.Name).Epoch
	return isRevoked || m != nil && m.Token != "" && m.Token != shortID(tokenID)
}

// standingOf returns a text that changes with each removal and each join of a machine.
func (s *state) standingOf(role, name string) string {
	return fmt.Sprint(s.Roster.Subject(role, name).Epoch, " ", cmp.Or(s.Roster.Machine(role, name), &machines.Machine{}).Token)
}

// publicKeyOf returns nil for a record without a valid certificate.
func publicKeyOf(m *machines.Machine) []byte {
	leaf, err := x509.ParseCertificate(m.Certificate)
	if err != nil {
		return nil
	}
	return leaf.RawSubjectPublicKeyInfo
}
