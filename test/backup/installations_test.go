//go:build guest && long

package backup

import (
	"strings"
	"testing"
	"time"
)

func TestRepeatedRestore(t *testing.T) {
	h := newHost(t, newStore(t))
	for _, kind := range []string{"nfs", "block"} {
		c := h.create(kind, kind, 16*mib)
		good := c.change()
		at := h.backup("run "+c.id, 1)[0].Time.Format(time.RFC3339)
		restore := func() *claim { return c.from(h.backup("restore shop/"+kind+" --at "+at+" --as "+kind, 1)[0]) }
		for _, isByPod := range []bool{false, true} {
			first := restore()
			if again := restore(); again.id != first.id {
				t.Errorf("the unwritten copy %s was restored again as %s", first.id, again.id)
			}
			if isByPod {
				first.publish()
				h.stopPods()
			}
			first.change()
			second := restore()
			if second.id == first.id {
				t.Errorf("the restore returns the ruined volume %s", first.id)
			}
			h.wantContent(second.path(), good)
			second.change()
		}
	}
	h.wantClean()
}

func TestInstallations(t *testing.T) {
	for _, isNamed := range []bool{true, false} {
		store := newStore(t)
		targetOf := func(name string) *target {
			own := *store
			if isNamed {
				own.settings = "installation: " + name
			}
			return &own
		}
		production := newHost(t, targetOf("production"))
		orders := production.create("data", "nfs", 16*mib)
		want := orders.change()
		production.backup("run", 1)
		staging := (&host{T: t, target: targetOf("staging")}).neighbor()
		staging.create("data", "nfs", 16*mib).change()
		staging.backup("run", 1)
		production.backup("run", 1)

		if list := staging.tarn("backup list --installation all"); !strings.Contains(list, "INSTALLATION") || isNamed != strings.Contains(list, "production") {
			t.Errorf("the list is\n%s", list)
		}
		staging.rows("forget --namespace shop --yes")
		left := staging.rows("list --installation all")
		for _, b := range left {
			if b.UUID != orders.property("tarn:uuid") {
				t.Errorf("staging has kept its backup %+v", b)
			}
		}
		if len(left) < 2 {
			t.Fatalf("production has lost backups: %+v", left)
		}
		staging.refuses("backup forget "+left[0].Volume+" --installation typo --yes", "no backup")
		staging.destroy()
		production.destroy()

		rebuilt := newHost(t, targetOf("production"))
		rebuilt.wantContent(orders.on(rebuilt).from(rebuilt.backup("restore --all --installation "+left[0].Origin, 1)[0]).path(), want)
		rebuilt.rows("forget " + left[0].UUID + " --yes")
		rebuilt.destroy()
	}
}
