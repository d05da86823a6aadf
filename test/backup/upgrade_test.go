//go:build guest && long

package backup

import "testing"

const released = "../../bin/tarn-0.6.0"

// switchTo restarts the daemon with another program.
func (h *clusterHost) switchTo(binary string) {
	h.daemon.Binary = binary
	h.configure("installation: production")
}

func (h *host) wantUnchanged(name string, want bool) {
	h.Helper()
	if got := h.backup("run shop/"+name, 1)[0].Unchanged; got != want {
		h.Errorf("%s is unchanged: got %v, want %v", name, got, want)
	}
}

func TestUpgrade(t *testing.T) {
	h := inCluster(newHost(t, newStore(t)))
	h.switchTo(released)
	const all, one = "backups=last=100,yearly=1", "backups=yearly=1"
	pooled, trashed, lost := h.claim("pooled", "nfs", 2*mib, one), h.claim("trashed", "block", 2*mib, all), h.claim("lost", "nfs", 2*mib, all)
	want := map[*claim]string{pooled: pooled.change(), trashed: trashed.change(), lost: lost.change()}
	h.backup("run", 3)
	lost.remove()
	h.tarn("trash empty --yes")
	want[trashed] = trashed.change() // no backup has this
	trashed.remove()

	t.Log("This version gives each claim its data.")
	h.switchTo("")
	pooled.wantBackup(want[pooled])
	h.wantUnchanged("pooled", true)
	for c, backups := range map[*claim]string{pooled: one, trashed: all, lost: all} {
		*c = *h.claim(c.name, c.kind, 2*mib, backups)
		c.publish()
		h.stopPods()
		h.wantContent(c.path(), want[c])
	}
	h.backup("run", 3)

	t.Log("A host that still has version 0.6.0 restores and verifies the new backups.")
	h.switchTo(released)
	trashed.wantBackup(want[trashed])
	for _, b := range h.rows("verify") {
		if b.Damaged || b.Installation != "production" {
			t.Errorf("version 0.6.0 finds %+v", b)
		}
	}
}
