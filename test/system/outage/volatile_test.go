//go:build vm

package outage

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

// slotBytes separates the words that the control writes, so that no two share a block of a disk's cache.
const slotBytes = 1 << 20

// slots defines `put DISK SLOT WORD [,fsync]`, `get DISK SLOT` and `cache_off DISK`. Slots count from the end of a disk,
// where the root disk has room behind its filesystem.
const slots = `
disk() { readlink -f /dev/disk/by-id/virtio-$1; }
offset() { echo $(($(blockdev --getsize64 $(disk $1)) - ($2 << 20))); }
put() { printf $3 | dd of=$(disk $1) bs=4k seek=$(offset $1 $2) oflag=direct,seek_bytes conv=sync${4:-} status=none; }
get() { dd if=$(disk $1) bs=4k count=1 skip=$(offset $1 $2) iflag=direct,skip_bytes status=none | tr -d '\0'; }
cache_off() { echo 'write through' >/sys/block/$(basename $(disk $1))/cache_type; }
`

// TestVolatileDisks is the control for all tests that cut a guest's power: unflushed writes must be lost, and no others.
// The same boots check that the files of Tarn's commands survive.
func TestVolatileDisks(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	machine := func(name string, flags ...string) *lab.Guest {
		return lab.NewGuest(t, name, append([]string{"--memory", "512", "--disk", file(name) + ":8M", "--shared-disk", file("shared") + ":8M"}, flags...)...)
	}
	cut, reset := machine("cut", "--root", file("root")), machine("reset", append(durableFlags(t), "--medium-delay", "1")...)
	lab.Output(t, "", "cp", "--sparse=always", filepath.Join(cut.Cached("image"), "root.ext4"), file("root"))
	lab.Output(t, "", "truncate", "--size=+8M", file("root"))
	booted := make(chan error, 1)
	go func() { booted <- reset.TryBoot() }()
	if err := errors.Join(cut.TryBoot(), <-booted); err != nil {
		t.Fatal(err)
	}

	cut.Sh(slots + "put disk1 1 first ,fsync")
	reset.Sh(slots + `[ "$(get disk1 1)" = first ]; put disk1 1 second ,fsync`)
	cut.Sh(slots + `[ "$(get disk1 1)" = second ]`)
	hangDisks(cut, reset)
	pauseGuest(cut)

	const writes = `; do
  put $d 4 discarded ,fsync; blkdiscard -f -o $(offset $d 4) -l 1M $(disk $d)
  put $d 1 synced ,fsync; put $d 2 unsynced; [ "$(get $d 2)" = unsynced ]
  cache_off $d; put $d 3 uncached
done`
	cut.Sh(slots + "for d in disk0 disk1 root" + writes)
	cut.Must(cut.Machine().Kill(t.Context()))
	reset.Sh(slots + `[ "$(get disk1 2)" = unsynced ]; for d in disk0` + writes)
	files := writeDurableFiles(reset)
	if _, err := reset.Try("echo b >/proc/sysrq-trigger"); err == nil || !strings.Contains(err.Error(), "reset itself") {
		t.Fatalf("got %v, want a report of the reset", err)
	}
	for _, name := range []string{"cut", "root", "reset", "shared"} {
		wantSlots(t, file(name), "synced", "", "uncached", "")
	}

	reset.Boot()
	wantDurableFiles(reset, files)
	reset.Sh(slots + `for d in disk0 disk1; do [ -z "$(get $d 2)" ]; put $d 1 unsynced; done`)
	reset.Must(reset.Machine().Stop(t.Context()))
	wantSlots(t, file("reset"), "unsynced")
	wantSlots(t, file("shared"), "unsynced")
}

// hangDisks checks that only the data disks of g hang, and that the waiting writes finish after the release.
func hangDisks(g, other *lab.Guest) {
	g.Must(g.Machine().PauseDisks(g.T.Context()))
	g.Start("bash", "-ec", slots+"for d in disk0 disk1; do put $d 1 late && touch /run/$d.done & done; wait")
	g.Sh(`for d in vda vdb; do until read -r _ writes </sys/block/$d/inflight && ((writes)); do sleep 0.1; done; done`)
	other.Sh(slots + `[ "$(get disk1 1)" != late ]`)
	g.Sh(slots + "put root 1 working ,fsync; [[ ! -e /run/disk0.done && ! -e /run/disk1.done ]]")
	g.Must(g.Machine().ResumeDisks(g.T.Context()))
	g.Sh("until [[ -e /run/disk0.done && -e /run/disk1.done ]]; do sleep 0.1; done")
}

func pauseGuest(g *lab.Guest) {
	g.Must(g.Machine().Pause(g.T.Context()))
	ctx, cancel := context.WithTimeout(g.T.Context(), time.Second)
	defer cancel()
	if err := g.Machine().Command(ctx, "true").Run(); ctx.Err() == nil {
		g.T.Errorf("a command in the paused guest ended: %v", err)
	}
	g.Must(g.Machine().Resume(g.T.Context()))
}

// wantSlots compares the first slots of a disk's file.
func wantSlots(t *testing.T, path string, want ...string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for i, word := range want {
		block := make([]byte, 32)
		if _, err = f.Seek(-int64(i+1)*slotBytes, io.SeekEnd); err == nil {
			_, err = io.ReadFull(f, block)
		}
		if got := strings.TrimRight(string(block), "\x00"); err != nil || got != word {
			t.Errorf("slot %d of the disk %s holds %q, want %q: %v", i+1, filepath.Base(path), got, word, err)
		}
	}
}
