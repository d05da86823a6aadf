//go:build guest && long

package replica_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestScenariosOnZFS(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			a, b := newRealHosts(t)
			scenarios[name](t, a, b)
		})
	}
}

func TestFullPoolsOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	limit := func(h *host, room int64) {
		realhost.Sh(t, "zpool", "sync")
		parent, err := h.Get(t.Context(), h.parent)
		h.must(errors.Join(err, h.SetAll(t.Context(), h.parent, settings(fmt.Sprint("quota=", parent.Bytes("used")+room)))))
	}
	a.create("disk", "share")
	realhost.Sh(t, "zfs", "set", "sync=disabled", "receiver")
	a.write("share", noise())
	a.set("share", "refquota=2097152 xattr=sa")
	a.must(a.pool.Sync(t.Context()))
	if value, _ := b.get("disk").Value("sync"); value != "standard" {
		t.Errorf("the copy has sync=%s", value)
	}
	a.set("disk", "refreservation=auto")
	a.write("disk", strings.Repeat(noise(), 7))
	a.write("share", "copied although the disk has no room")
	limit(a, 4<<20)
	wantError(t, a.migrate(t.Context(), time.Hour), "the thick volume disk needs")
	wantError(t, a.pool.Sync(t.Context()), "no room for its snapshot")
	b.wantData("share", "copied although the disk has no room")

	limit(a, 100<<20)
	limit(b, 1<<20)
	wantError(t, a.pool.Sync(t.Context()), "on the receiver is full")
	b.wantData("disk", "disk")
	limit(b, 100<<20)
	a.sync()
}
