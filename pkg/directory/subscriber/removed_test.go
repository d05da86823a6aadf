package subscriber

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// The removed host keeps its stream open, because it does not learn of its removal.
func TestARemovedHostCannotRedirectIO(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		ca, err := certs.NewAuthority()
		must(t, err)
		var isRemoved atomic.Bool
		machine := func(role, name string) *certs.Source {
			key, keyErr := certs.NewKey()
			leaf, issueErr := ca.Issue(certs.Subject{Role: role, Name: name}, key.Public, []string{"192.0.2.1"})
			cert, err := key.With(leaf, ca.Certificate().Raw)
			must(t, errors.Join(keyErr, issueErr, err))
			var source certs.Source
			source.Set("identity", cert, ca.Certificate(), func(peer certs.Subject) error {
				if peer.Name == "a" && isRemoved.Load() {
					return errors.New("a was removed")
				}
				return nil
			})
			return &source
		}
		s.Servers, s.serverTLS, s.TLS = []string{"192.0.2.1:1"}, machine(certs.Host, "a").Server(), machine(certs.Node, "n1").Client
		a := s.start("192.0.2.1").says(directory.Online)
		s.follow()
		s.expect(5*time.Minute+time.Second, "located@192.0.2.1")

		isRemoved.Store(true)
		s.expect(time.Minute, "unknown@192.0.2.1")
		a.name = "thief"
		a.says(directory.Online)
		s.expect(time.Minute, "")
		for _, e := range s.logs.AllEntries() {
			if err, _ := e.Data[logrus.ErrorKey].(error); err != nil && strings.Contains(err.Error(), "a was removed") {
				return
			}
		}
		t.Error("the node has not logged the reason")
	})
}
