//go:build guest && long

package e2e

import "testing"

func TestBackupOfAllVolumes(t *testing.T) {
	b := newBackupPage(t)
	b.addEveryKind()
	b.deleteOriginAndRekey("origin", "clone")
	delete(b.volumes, "origin")
	b.run(b.commands("all-volumes", 0))
	b.restoreAll(1)
}
