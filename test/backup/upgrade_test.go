//go:build guest && long

package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

const released, withoutChoices = "../../bin/tarn-0.4.0", "../../bin/tarn-0.5.0"

// switchTo restarts the daemon with another program. Version 0.4.0 refuses the name of an installation.
func (h *clusterHost) switchTo(binary string) {
	if h.daemon.Binary, h.target.settings = binary, ""; binary != released {
		h.target.settings = "installation: production"
	}
	h.target.configure(h.pool.Dir)
	h.restart()
}

func (h *host) wantUnchanged(name string, want bool) {
	h.Helper()
	if got := h.backup("run shop/"+name, 1)[0].Unchanged; got != want {
		h.Errorf("%s is unchanged: got %v, want %v", name, got, want)
	}
}

// Version 0.4.0 can have saved another zvol.
func TestUpgradeOfAnIdleDisk(t *testing.T) {
	h := inCluster(newHost(t, newStore(t)))
	h.switchTo(released)
	disk := h.claim("idle", "block", 2*mib, "backups=last=100,yearly=1")
	want := disk.change()
	h.backup("run", 1)
	h.wantUnchanged("idle", true)
	h.switchTo("")
	h.wantUnchanged("idle", false)
	h.wantUnchanged("idle", true)
	disk.wantBackup(want)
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

	t.Log("This version reads idle files again, and gives each claim its data.")
	h.switchTo("")
	pooled.wantBackup(want[pooled])
	h.wantUnchanged("pooled", false)
	h.wantUnchanged("pooled", true)
	for c, backups := range map[*claim]string{pooled: one, trashed: all, lost: all} {
		*c = *h.claim(c.name, c.kind, 2*mib, backups)
		c.publish()
		h.stopPods()
		h.wantContent(c.path(), want[c])
	}
	h.backup("run", 3)
	shared := h.backup("run", 3)
	lost.deepFile(5000)
	h.refuses("backup run shop/lost", "lacks")
	incomplete := h.rows("list shop/lost")
	incomplete = slices.DeleteFunc(incomplete, func(r backup.Row) bool { return r.IsComplete() })

	t.Log("Version 0.4.0 restores a new backup, ignores an incomplete one, and rewrites a receipt.")
	h.switchTo(released)
	trashed.wantBackup(want[trashed])
	if slices.ContainsFunc(h.rows("list"), func(r backup.Row) bool { return r.ID == incomplete[0].ID }) {
		t.Error("version 0.4.0 lists the incomplete backup")
	}
	want[pooled] = pooled.change()
	receipts := h.snapshots("tarn-receipt")
	h.backup("run shop/pooled", 1)
	written := ""
	for _, id := range h.snapshots("tarn-receipt") {
		if !slices.Contains(receipts, id) {
			written += h.follow("restic dump " + id + " /receipt.json")
		}
	}
	h.wantText(written, `"claim":"trashed"`, `"claim":"lost"`)

	t.Log("The backups keep their installation.")
	h.switchTo("")
	kept := h.rows("verify")
	for _, b := range append(shared, incomplete...) {
		isKept := slices.ContainsFunc(kept, func(r backup.Row) bool { return r.ID == b.ID && r.Installation == "production" && !r.Damaged })
		if isKept != (b.Owner.Claim != "pooled") {
			t.Errorf("backup %s of %s is kept with its installation: %v", b.ID, b.Label(), isKept)
		}
	}
	h.wantUnchanged("pooled", false)
	h.wantUnchanged("trashed", true)
	pooled.wantBackup(want[pooled])
}

func TestUpgradeRecordsChoices(t *testing.T) {
	h := inCluster(newHost(t, newStore(t)))
	h.switchTo(withoutChoices)
	const all = "backups=last=100,yearly=1"
	damaged, renamed, idle := h.claim("replaced", "nfs", 2*mib, all), h.claim("renamed", "block", 2*mib, all), h.claim("idle", "nfs", 2*mib, all)
	want := map[string]string{"replaced": damaged.change(), "renamed": renamed.change(), "idle": idle.change()}
	good := h.backup("run", 3)[0].Time.Format(time.RFC3339)
	damaged.change()
	h.backup("run", 3)
	replacement := damaged.from(h.backup("restore shop/replaced --at "+good+" --as replaced", 1)[0])
	replacement.publish()

	t.Log("This version records the replacement and a rebind, although the original has the newest backup.")
	h.switchTo("")
	patiently.Retry(t, "the record of the replacement", func() error {
		if !strings.Contains(replacement.property("tarn:choice"), damaged.property("tarn:uuid")) {
			return errors.New("it does not name the original")
		}
		return nil
	})
	renamed = h.claim("renamed", "block", 2*mib, all)
	h.backup("run "+replacement.id, 1)
	damaged.change()
	h.backup("run "+damaged.id, 1)

	t.Log("Version 0.5.0 reads the repository, and keeps the records in its upkeep.")
	h.switchTo(withoutChoices)
	h.rows("verify")
	h.rows("forget --expired --yes")
	h.stopPods()
	h.destroy()

	rebuilt := newHost(t, h.target)
	for _, c := range []*claim{damaged, renamed, idle} {
		restored := c.on(rebuilt).from(rebuilt.backup("restore shop/"+c.name, 1)[0])
		rebuilt.wantContent(restored.path(), want[c.name])
		if c != damaged && restored.id != c.id {
			t.Errorf("claim %s needs %s, but the restore has made %s", c.name, c.id, restored.id)
		}
	}
}
