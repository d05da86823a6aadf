package replica_test

import "testing"

func TestRoundReportsAStandbyThatCannotUnlockAVolume(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("plain")
	b.hasNoKMS.Store(true)
	a.must(a.pool.Sync(t.Context()))
	a.wantConcern()

	a.create("secret")
	a.must(a.pool.Sync(t.Context()))
	a.wantConcern("the standby cannot unlock secret", "the KMS is down")

	b.hasNoKMS.Store(false)
	a.sync()
	a.wantConcern()
}
