//go:build guest

package backup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
	"github.com/tarn-csi/tarn/test/faults/storm"
	"github.com/tarn-csi/tarn/test/poll"
)

const withSegments = "disks: segments"

func segmentStore(t *testing.T) *target {
	s := newStore(t)
	s.settings = withSegments
	return s
}

// history changes a disk at random. Nothing writes during a backup, so the device has the bytes of its snapshot.
type history struct {
	*claim
	dice *rand.Rand
	size int64
	// contents has the disk's content for the ID of each backup. last is the newest backup.
	contents map[string]string
	last     backup.Row
	// snapshots and generation count the disk's snapshots and the pool's promotions.
	snapshots, generation int
	// getsImages is true if this version of ZFS must not send the disk. mayReadAll is true after a doubtful event.
	getsImages, mayReadAll bool
}

func TestSegmentHistories(t *testing.T) {
	seed, err := storm.Seed()
	check(t, err)
	t.Logf("repeat with TARN_SEED=%d", seed)
	classes := []string{"zfs.volblocksize=4K zfs.compression=lz4", "zfs.volblocksize=128K zfs.compression=off thin=false", "zfs.compression=zstd encryption=on"}
	if testing.Short() {
		classes = classes[seed%2:][:1]
	}
	for i, class := range classes {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			h := &history{dice: rand.New(rand.NewPCG(seed, uint64(i))), size: 9 * mib, contents: map[string]string{}, mayReadAll: true}
			h.claim = newHost(t, segmentStore(t), "kms").create("db", "block", h.size, strings.Fields(class)...)
			h.getsImages = strings.Contains(class, "encryption") && new(zfs.Client).CheckEncryptedStreams() != nil
			h.play()
		})
	}
}

func (h *history) play() {
	events := []func(){h.grow, h.rollBack, h.kill, h.prune, h.promote, h.cutAndRegrow, h.discardAll, h.kill}
	h.dice.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	if testing.Short() || h.getsImages {
		events = events[:1]
	}
	h.backUp() // the schedule must not make the first backup during a write
	for offset := int64(0); offset < h.size; offset += segment.Bytes {
		check(h, writeAt(h.path(), offset, random(changeBytes)))
	}
	h.snapshot()
	h.scribble()
	h.backUp()
	for _, event := range events {
		event()
		h.scribble()
		h.backUp()
	}
	h.restoreAll()
	h.wantClean()
}

func (h *history) scribble() {
	device := h.path()
	for range 1 + h.dice.IntN(4) {
		offset := h.dice.Int64N(h.size/512) * 512
		if h.dice.IntN(2) == 0 {
			offset = max(0, offset-offset%segment.Bytes-512*h.dice.Int64N(3))
		}
		length := min(int64(512)<<h.dice.IntN(10), h.size-offset)
		switch h.dice.IntN(5) {
		case 0:
			check(h, writeAt(device, offset, random(int(length))))
		case 1: // ZFS can embed such a block in its pointer
			check(h, writeAt(device, offset, bytes.Repeat([]byte{byte(1 + h.dice.IntN(255))}, int(length))))
		case 2:
			check(h, writeAt(device, offset, make([]byte, length)))
		case 3:
			h.discard(offset, length)
		case 4:
			h.discard(offset, min(64*length, h.size-offset))
		}
	}
}

func (c *claim) discard(offset, length int64) {
	c.sh("blkdiscard", "--force", "--offset", fmt.Sprint(offset), "--length", fmt.Sprint(length), c.path())
}

func (h *history) discardAll() { h.discard(0, h.size) }

func (h *history) grow() {
	h.size += (1 + h.dice.Int64N(5)) * mib
	h.ok(h.controller().ControllerExpandVolume(h.deadline(), &csi.ControllerExpandVolumeRequest{VolumeId: h.id, CapacityRange: &csi.CapacityRange{RequiredBytes: h.size}}))
}

func (h *history) cutAndRegrow() {
	h.sh("zfs", "set", fmt.Sprint("volsize=", (1+h.dice.Int64N(8))*mib), h.dataset())
	if h.dice.IntN(2) == 0 {
		h.mayReadAll = true
		h.backUp()
	}
	h.sh("zfs", "set", fmt.Sprint("volsize=", h.size), h.dataset())
}

func (h *history) snapshot() {
	h.snapshots++
	h.ok(h.controller().CreateSnapshot(h.deadline(), &csi.CreateSnapshotRequest{Name: fmt.Sprint("s", h.snapshots), SourceVolumeId: h.id}))
}

// rollBack returns to a state from before or after the last backup.
func (h *history) rollBack() {
	if h.dice.IntN(3) == 0 {
		h.scribble()
		h.snapshot()
		h.scribble()
	}
	h.tarn(fmt.Sprint("rollback --yes shop/db s", h.snapshots))
	h.mayReadAll = true
}

// promote leaves the state of a promoted standby: older data in a later generation. test/system/backup has a real one.
func (h *history) promote() {
	h.rollBack()
	h.daemon.Kill()
	h.generation++
	h.sh("zfs", "set", fmt.Sprintf(`tarn:role={"revision":%d,"id":"history","generation":%[1]d,"alone":true}`, h.generation), h.pool.Parent())
	h.restart()
}

// kill ends the daemon when a backup has started a certain process.
func (h *history) kill() {
	check(h, writeAt(h.path(), h.dice.Int64N(h.size-changeBytes), random(changeBytes)))
	h.awaitNextSecond()
	command := []string{"zfs send", "tarn-data", "tarn-receipt", "zfs bookmark"}[h.dice.IntN(4)]
	logged, ended := len(h.daemon.Log()), make(chan error, 1)
	go func() {
		_, err := h.try("backup run shop/db")
		ended <- err
	}()
	poll.Within(timeout).Every(50*time.Millisecond).Until(h, command, func() bool { return len(ended) > 0 || strings.Contains(h.daemon.Log()[logged:], command) })
	h.daemon.Kill()
	h.Logf("killed at %s: %v", command, <-ended)
	h.restart()
	h.remember(h.rows("list shop/db"))
	h.mayReadAll = true
}

func (h *history) prune() {
	h.restoreAll()
	h.tarn("backup forget shop/db --yes --before " + h.last.Time.Format(time.RFC3339))
}

// awaitNextSecond gives each backup its own time, by which a restore selects it.
func (h *history) awaitNextSecond() {
	patiently.Until(h, "the next second", func() bool { return time.Since(h.last.Time) > time.Second })
}

func (h *history) remember(rows []backup.Row) {
	content := h.content(h.path())
	for _, h.last = range rows {
		if h.contents[h.last.ID] == "" {
			h.contents[h.last.ID] = content
		}
	}
}

func (h *history) backUp() {
	h.awaitNextSecond()
	rows := h.backup("run shop/db", 1)
	b := rows[0]
	h.Logf("%d segments, incremental=%t, %+v", b.Segments.Count, b.Segments.IsIncremental, *b.Transfer)
	if b.HasSegments() == h.getsImages || b.Generation != uint64(h.generation) || b.HasSegments() && !b.Segments.IsIncremental && !b.Unchanged && !h.mayReadAll {
		h.Errorf("the backup has the wrong form: %+v", b)
	}
	if len(h.contents) == 0 && b.Unchanged {
		rows = h.rows("list shop/db") // the schedule was faster
	}
	h.remember(rows)
	h.mayReadAll = h.mayReadAll && b.Unchanged
}

// restoreAll compares each backup. The short form compares only the last, which builds on the others.
func (h *history) restoreAll() {
	rows := []backup.Row{h.last}
	if !testing.Short() {
		rows = h.rows("list shop/db")
	}
	for _, b := range rows {
		trial := h.from(h.backup("restore shop/db --as trial/ --at "+b.Time.Format(time.RFC3339), 1)[0])
		h.wantContent(trial.path(), h.contents[b.ID])
		trial.remove()
	}
}
