//go:build guest

package replica_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestSheddingOnZFS(t *testing.T) {
	for name, play := range sheddingScenarios {
		t.Run(name, func(t *testing.T) {
			a, b := newRealHosts(t)
			play(t, a, b)
		})
	}
}

// ZFS refuses bookmarks in a pool that has no free space at all.
func TestSheddingInAFullPoolOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("disk", "share", "shared")
	a.write("shared", noise()+noise())
	a.snapshot("shared@foreign")
	data := a.outgrow("disk", "share")
	a.write("shared", data)
	a.create("filler")
	root, err := a.Get(t.Context(), "sender")
	a.must(err)
	a.set("filler", "compression=off")
	a.must(a.SetAll(t.Context(), "sender", settings(fmt.Sprint("refreservation=", root.Bytes("available")-8<<20))))
	a.storage.(realPool).open(a.child("filler"), 0, func(path string) {
		f, err := os.Create(path)
		a.must(err)
		defer f.Close()
		for err == nil {
			_, err = f.WriteString(noise())
		}
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatal(err)
		}
	})
	realhost.Sh(t, "zpool", "sync")

	a.must(a.checkSpace(critical))
	if len(a.tree().RoundBookmarks()) > 0 || len(a.roundSnapshots(0)) != 2 {
		t.Fatalf("the full pool has bookmarks, or has not given up the snapshot of one volume: %q", a.roundSnapshots(0))
	}
	poll.Until(t, "free space", func() bool { return a.get("share").Bytes("available") > minHeldBytes })
	a.must(a.checkSpace(critical))
	if len(a.tree().RoundBookmarks()) != 1 {
		t.Fatal("the second volume has lost its snapshot without a bookmark too")
	}
	a.wantRoundSnapshots("shared") // it frees nothing, because another tool's snapshot has the same data
	a.lose("filler")
	a.sync()
	a.wantStreams(1, 2, 0)
	b.wantData("disk", data)
}
