package replica_test

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/replica"
)

func (h *host) PasswordDigest(string, string) (string, error) { return h.password, nil }

func newHostsWithAPassword(t *testing.T) (a, b *host) {
	a, b = newFakeHosts(t)
	a.create("disk", "share")
	a.set("disk", publication)
	a.set("share", publication)
	a.password = "current"
	return a, b
}

func (h *host) survey() replica.Survey {
	s, err := h.pool.Migrate(h.t.Context(), replica.MigrateRequest{To: h.other.address.Addr().String(), DryRun: true}, func(replica.Progress) {})
	h.must(err)
	return s
}

func TestAMigrationNeedsTheCurrentPasswords(t *testing.T) {
	a, b := newHostsWithAPassword(t)
	for _, b.password = range []string{"", "outdated"} {
		wantError(t, a.migrate(t.Context(), time.Minute), "lacks the current passwords of tank/disk:")
		if len(a.sent) > 0 {
			t.Error("the refused migration has sent data")
		}
	}
	b.password = a.password
	if s := a.survey(); len(s.LeftBehind) > 0 {
		t.Errorf("got %+v", s)
	}
	a.must(a.migrate(t.Context(), time.Minute))
}
