//go:build vm

package machines

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
	machine := func(name string, flags ...string) *guest {
		return newGuest(t, name, append([]string{"--memory", "512", "--disk", file(name) + ":8M", "--shared-disk", file("shared") + ":8M"}, flags...)...)
	}
	cut, reset := machine("cut", "--root", file("root")), machine("reset", append(durableFlags(t), "--medium-delay", "1")...)
	output(t, "", "cp", "--sparse=always", filepath.Join(cut.cached("image"), "root.ext4"), file("root"))
	output(t, "", "truncate", "--size=+8M", file("root"))
	booted := make(chan error, 1)
	go func() { booted <- reset.tryBoot() }()
	if err := errors.Join(cut.tryBoot(), <-booted); err != nil {
		t.Fatal(err)
	}

	cut.sh(slots + "put disk1 1 first ,fsync")
	reset.sh(slots + `[ "$(get disk1 1)" = first ]; put disk1 1 second ,fsync`)
	cut.sh(slots + `[ "$(get disk1 1)" = second ]`)
	hangDisks(cut, reset)
	pauseGuest(cut)

	const writes = `; do
  put $d 4 discarded ,fsync; blkdiscard -f -o $(offset $d 4) -l 1M $(disk $d)
  put $d 1 synced ,fsync; put $d 2 unsynced; [ "$(get $d 2)" = unsynced ]
  cache_off $d; put $d 3 uncached
done`
	cut.sh(slots + "for d in disk0 disk1 root" + writes)
	cut.must(cut.machine().Kill(t.Context()))
	reset.sh(slots + `[ "$(get disk1 2)" = unsynced ]; for d in disk0` + writes)
	files := writeDurableFiles(reset)
	if _, err := reset.try("echo b >/proc/sysrq-trigger"); err == nil || !strings.Contains(err.Error(), "reset itself") {
		t.Fatalf("got %v, want a report of the reset", err)
	}
	for _, name := range []string{"cut", "root", "reset", "shared"} {
		wantSlots(t, file(name), "synced", "", "uncached", "")
	}

	reset.boot()
	wantDurableFiles(reset, files)
	reset.sh(slots + `for d in disk0 disk1; do [ -z "$(get $d 2)" ]; put $d 1 unsynced; done`)
	reset.must(reset.machine().Stop(t.Context()))
	wantSlots(t, file("reset"), "unsynced")
	wantSlots(t, file("shared"), "unsynced")
}

// hangDisks checks that only the data disks of g hang, and that the waiting writes finish after the release.
func hangDisks(g, other *guest) {
	g.must(g.machine().PauseDisks(g.t.Context()))
	g.start("bash", "-ec", slots+"for d in disk0 disk1; do put $d 1 late && touch /run/$d.done & done; wait")
	g.sh(`for d in vda vdb; do until read -r _ writes </sys/block/$d/inflight && ((writes)); do sleep 0.1; done; done`)
	other.sh(slots + `[ "$(get disk1 1)" != late ]`)
	g.sh(slots + "put root 1 working ,fsync; [[ ! -e /run/disk0.done && ! -e /run/disk1.done ]]")
	g.must(g.machine().ResumeDisks(g.t.Context()))
	g.sh("until [[ -e /run/disk0.done && -e /run/disk1.done ]]; do sleep 0.1; done")
}

func pauseGuest(g *guest) {
	g.must(g.machine().Pause(g.t.Context()))
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Second)
	defer cancel()
	if err := g.machine().Command(ctx, "true").Run(); ctx.Err() == nil {
		g.t.Errorf("a command in the paused guest ended: %v", err)
	}
	g.must(g.machine().Resume(g.t.Context()))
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
