// Package machines defines what the machines of an installation store and send about each other.
//
// A holder of the CA signs each [Record], and delivers the [Roster] to the hosts. It always makes the
// connection, because a host often cannot reach pods. No machine needs a holder to serve volumes.
// Package authority is the holder's side, and package member that of each machine.
package machines

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Record is one statement of the CA. It has a Machine, a Removal, Settings or Predecessors. Other versions read
// it, so the only allowed change is a new optional field.
type Record struct {
	// Serial orders the records with one key. It is the time of the statement in milliseconds, or later.
	Serial  int64    `json:"serial"`
	Machine *Machine `json:"machine,omitempty"`
	Removal *Removal `json:"removal,omitempty"`
	// Settings is the result of config.Config.SharedText.
	Settings string `json:"settings,omitempty"`
	// Predecessors has the fingerprints of the CAs that this one has replaced, oldest first.
	Predecessors []string `json:"predecessors,omitempty"`
}

// Machine states that a machine has a certificate for one role.
type Machine struct {
	certs.Subject
	// Certificate is the newest one. It is empty for a machine that obtains its renewals itself, as a pod does.
	Certificate []byte `json:"certificate,omitempty"`
	WasInvited  bool   `json:"wasInvited,omitempty"`
	HoldsCA     bool   `json:"holdsCA,omitempty"`
	// Token is the start of the ID of the token with which the machine has joined.
	Token string `json:"token,omitempty"`
}

// Removal locks out a name in all roles.
type Removal struct {
	Name string `json:"name"`
	// IsLifted admits the certificates whose epoch is at least the record's serial.
	IsLifted bool `json:"isLifted,omitempty"`
}

const (
	settingsKey     = "settings"
	removalKind     = "removal"
	predecessorsKey = "predecessors"
)

// key returns "" for a record of a later version.
func (r Record) key() string {
	switch {
	case r.Machine != nil:
		return r.Machine.Role + "/" + r.Machine.Name
	case r.Removal != nil:
		return removalKind + "/" + r.Removal.Name
	case r.Settings != "":
		return settingsKey
	case r.Predecessors != nil:
		return predecessorsKey
	}
	return ""
}

// IsNodePod reports whether the record only lists a node of the cluster. No other machine needs it.
func (r Record) IsNodePod() bool {
	return r.Machine != nil && r.Machine.Role == certs.Node && !r.Machine.WasInvited
}

// IsSelfIssuedRouter reports whether the record is of a router that issues its own certificate, as those in a cluster do.
// The record shows which machines have had the CA.
func (r Record) IsSelfIssuedRouter() bool {
	return r.Machine != nil && r.Machine.Role == certs.Router && !r.Machine.WasInvited
}

// IsFormerRouter reports whether a new CA has kept the record only to show that the machine has had the master key.
func (r Record) IsFormerRouter() bool { return r.IsSelfIssuedRouter() && !r.Machine.HoldsCA }

// Signed is a record with the CA's signature. It never changes.
type Signed struct {
	Record
	envelope struct {
		Data      []byte `json:"data"`
		Signature []byte `json:"signature"`
	}
}

// MarshalJSON returns the bytes that were signed, and the signature.
func (s Signed) MarshalJSON() ([]byte, error) { return json.Marshal(s.envelope) }

// UnmarshalJSON does not check the signature; see Roster.Merge.
func (s *Signed) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, &s.envelope); err != nil {
		return err
	}
	return json.Unmarshal(s.envelope.Data, &s.Record)
}

// Roster holds the newest record for each key. Rosters can be merged in any order, so holders need no leader.
type Roster map[string]Signed

// Put signs a record, which replaces the one with the same key. A zero serial means the present.
func (r Roster) Put(ca *certs.Authority, record Record) (err error) {
	record.Serial = max(cmp.Or(record.Serial, time.Now().UnixMilli()), r[record.key()].Serial+1)
	s := Signed{Record: record}
	if s.envelope.Data, err = json.Marshal(record); err != nil {
		return err
	}
	if s.envelope.Signature, err = ca.Sign(s.envelope.Data); err == nil {
		r[record.key()] = s
	}
	return err
}

// Merge adds the newer records that the CA has signed, and reports whether there were any.
func (r Roster) Merge(ca *x509.Certificate, other Roster) (changed bool) {
	for _, s := range other {
		old := r[s.key()]
		// The bytes break a tie, so that all machines choose the same record. Of two removals with one serial, the one
		// that is not lifted sorts last and wins.
		isNewer := cmp.Or(cmp.Compare(s.Serial, old.Serial), bytes.Compare(s.envelope.Data, old.envelope.Data)) > 0
		if isNewer && s.key() != "" && certs.CheckSignature(ca, s.envelope.Data, s.envelope.Signature) == nil {
			r[s.key()], changed = s, true
		}
	}
	return changed
}

// Select returns a new roster with the matching records.
func (r Roster) Select(matches func(Record) bool) Roster {
	selected := Roster{}
	for key, s := range r {
		if matches(s.Record) {
			selected[key] = s
		}
	}
	return selected
}

// MaxRouters limits the records of IsSelfIssuedRouter, because routers can run on short-lived nodes.
const MaxRouters = 100

// KeysByAge returns the keys of the matching records, oldest first.
func (r Roster) KeysByAge(matches func(Record) bool) []string {
	return slices.SortedFunc(maps.Keys(r.Select(matches)), func(a, b string) int {
		return cmp.Or(cmp.Compare(r[a].Serial, r[b].Serial), cmp.Compare(a, b))
	})
}

// DropOldRouters keeps the newest MaxRouters records of routers. All machines choose the same ones.
func (r Roster) DropOldRouters() {
	keys := r.KeysByAge(Record.IsSelfIssuedRouter)
	for _, key := range keys[:max(0, len(keys)-MaxRouters)] {
		delete(r, key)
	}
}

// Shared returns the records that all machines store.
func (r Roster) Shared() Roster {
	shared := r.Select(func(r Record) bool { return !r.IsNodePod() })
	shared.DropOldRouters()
	return shared
}

// Removed returns the removals that are not lifted.
func (r Roster) Removed() Roster {
	return r.Select(func(r Record) bool { return r.Removal != nil && !r.Removal.IsLifted })
}

// Settings returns the shared settings, or "".
func (r Roster) Settings() string { return r[settingsKey].Settings }

// Predecessors returns the list of Record.Predecessors.
func (r Roster) Predecessors() []string { return r[predecessorsKey].Predecessors }

// Fingerprint identifies a CA, whose certificate is given in DER form.
func Fingerprint(ca []byte) string { return fmt.Sprintf("%.16x", sha256.Sum256(ca)) }

// HasReplaced reports whether the roster's CA is a successor of another one.
func (r Roster) HasReplaced(ca []byte) bool {
	return slices.Contains(r.Predecessors(), Fingerprint(ca))
}

// Removal returns the newest removal of a name, or the zero value.
func (r Roster) Removal(name string) Record { return r[removalKind+"/"+name].Record }

// Machine returns nil unless the machine has ever had a certificate for the role.
func (r Roster) Machine(role, name string) *Machine { return r[role+"/"+name].Machine }

// Subject returns the subject for a new certificate.
func (r Roster) Subject(role, name string) certs.Subject {
	return certs.Subject{Role: role, Name: name, Epoch: r.Removal(name).Serial}
}

// IsRemoved reports whether a name is locked out.
func (r Roster) IsRemoved(name string) bool {
	removal := r.Removal(name).Removal
	return removal != nil && !removal.IsLifted
}

// Admit returns an error if the certificates with a subject are revoked.
func (r Roster) Admit(s certs.Subject) error {
	switch {
	case r.IsRemoved(s.Name):
		return fault.New(fault.Precondition, "machine %s was removed: give it another name, or see `tarn machines allow --help`", s.Name)
	case s.Epoch < r.Subject(s.Role, s.Name).Epoch:
		return fault.New(fault.Precondition, "this certificate of %s was revoked: invite the machine again", s.Name)
	}
	return nil
}
