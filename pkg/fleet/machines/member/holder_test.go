package member

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

func TestOnlyTheRosterMakesAHolder(t *testing.T) {
	router := func(name string, epoch int64) certs.Subject {
		return certs.Subject{Role: certs.Router, Name: name, Epoch: epoch}
	}
	var s state
	s.Roster = machines.Roster{
		"router/pod":     {Record: machines.Record{Machine: &machines.Machine{Subject: router("pod", 1), HoldsCA: true}}},
		"router/invited": {Record: machines.Record{Machine: &machines.Machine{Subject: router("invited", 1), WasInvited: true}}},
	}
	var id Identity
	id.state.Store(&s)
	withoutTLS := certs.Subject{}
	for caller, want := range map[certs.Subject]bool{
		router("pod", 1): true, router("pod", 2): false, router("invited", 1): false, router("unknown", 1): false, withoutTLS: false,
	} {
		if id.HoldsCA(caller) != want {
			t.Errorf("%+v: want %v", caller, want)
		}
	}
}
