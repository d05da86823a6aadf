package member

import (
	"bytes"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// maxFormerCAs allows for a few attempts at a reinstallation before the keys are restored.
const maxFormerCAs = 4

// formerCA is what a host remembers of a CA that it has left. Its pod leaves its CA when the cluster is
// reinstalled, and returns when the keys are restored. The saved keys can be older than these records.
type formerCA struct {
	Fingerprint string          `json:"fingerprint"`
	Roster      machines.Roster `json:"roster"`
}

// switchCA drops all records of another CA but its removals. It returns the records that the machine remembers of ca.
func (s *state) switchCA(ca []byte) (remembered machines.Roster) {
	if bytes.Equal(s.CA, ca) {
		return nil
	}
	var former []formerCA
	for _, f := range s.Former {
		if f.Fingerprint == machines.Fingerprint(ca) {
			remembered = f.Roster
		} else {
			former = append(former, f)
		}
	}
	if s.CA != nil {
		former = append(former, formerCA{machines.Fingerprint(s.CA), s.Roster.Select(func(r machines.Record) bool { return r.Settings == "" })})
	}
	s.CA, s.Roster, s.Former = ca, s.Roster.Removed(), former[max(0, len(former)-maxFormerCAs):]
	return remembered
}

var errReplacedCA = errors.New("this machine refuses its holder's CA, which `tarn machines replace-ca` has replaced: " +
	"run `tarn keys restore` with the newest keys, or else replace the CA again")

// CheckNotReplaced returns an error if the machine would switch to a CA whose successor it has had, because a
// thief can have the older one. overruled is that of machines.Grant.
func (id *Identity) CheckNotReplaced(ca []byte, overruled []string) error {
	return id.state.Load().checkNotReplaced(ca, overruled)
}

func (s *state) checkNotReplaced(ca []byte, overruled []string) error {
	isSuccessor := func(f formerCA) bool { return f.Roster.HasReplaced(ca) && !slices.Contains(overruled, f.Fingerprint) }
	present := formerCA{machines.Fingerprint(s.CA), s.Roster}
	if !bytes.Equal(s.CA, ca) && (isSuccessor(present) || slices.ContainsFunc(s.Former, isSuccessor)) {
		return errReplacedCA
	}
	return nil
}

// successors returns machines.HostState.Successors.
func (id *Identity) successors() (list []string) {
	s := id.state.Load()
	for _, f := range s.Former {
		if f.Roster.HasReplaced(s.CA) {
			list = append(list, f.Fingerprint)
		}
	}
	return list
}
