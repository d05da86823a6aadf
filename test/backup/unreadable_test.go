//go:build guest && long

package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// rot changes the blocks with some random starts in the pool's file, and empties the caches. The intent log can have
// further copies.
func (h *host) rot(starts ...[]byte) {
	h.daemon.Kill()
	h.sh("zpool", "export", h.pool.Name)
	file, err := os.OpenFile(h.pool.Dir+"/"+h.pool.Name+".img", os.O_RDWR, 0)
	check(h, err)
	defer file.Close()
	buffer := make([]byte, mib)
	for offset := int64(0); ; offset += mib {
		if offset, err = file.Seek(offset, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			break
		}
		check(h, err)
		offset -= offset % mib
		h.ok(file.ReadAt(buffer, offset))
		for _, start := range starts {
			for i := bytes.Index(buffer, start[:32]); i >= 0; i = bytes.Index(buffer, start[:32]) {
				copy(buffer[i:], random(32))
				h.ok(file.WriteAt(buffer[i:i+32], offset+int64(i)))
			}
		}
	}
	h.sh("zpool", "import", "-o", "cachefile=none", "-d", h.pool.Dir, h.pool.Name)
	h.restart()
}

func TestUnreadableBlock(t *testing.T) {
	const at, block = 4*mib + 64<<10, 16 << 10
	h, began := newHost(t, newStore(t)), time.Now()
	defer func() { h.sh("date", "--set", fmt.Sprint("@", began.Add(time.Since(began)).Unix())) }()
	h.sh("date", "--set", "2040-01-05") // no yearly backup becomes due
	var old [][]byte
	create := func(name string) (*claim, []byte) {
		c := h.create(name, "block", 9*mib, "zfs.volblocksize=16K")
		old = append(old, random(block))
		// A segment with holes would be read again after each write near it.
		check(t, writeAt(c.path(), 4*mib, bytes.Repeat([]byte{1}, 4*mib)), writeAt(c.path(), at, old[len(old)-1]))
		c.backup("run shop/"+name, 1)
		return c, c.bytes()
	}
	write := func(c *claim, data []byte, offset int64) {
		check(t, writeAt(c.path(), offset, data[offset:][:copy(data[offset:], random(block))]))
	}
	image, imageData := create("image")
	h.configure(withSegments)
	disk, diskData := create("db")
	h.rot(old...)
	lost := fmt.Sprintf("bytes %d to %d", at, at+block-1)
	wantProblem := func(exists bool) {
		t.Helper()
		if out, err := h.try("status --json"); strings.Contains(out, "DiskUnreadable") != exists || strings.Contains(out, lost) != exists {
			t.Errorf("the problem must exist: %v, but got %s, %v", exists, out, err)
		}
	}
	wantIncomplete := func(c *claim, data []byte) {
		t.Helper()
		row := h.failing("run shop/"+c.name, "lacks "+lost)
		c.from(h.backup("restore --incomplete --as trial/ shop/"+c.name, 1)[0]).wantAround(data, row.Missing.Files, block)
	}

	t.Log("An audit is due. The earlier backup has the old block.")
	h.sh("date", "--set", "2040-02-10")
	write(disk, diskData, 0)
	disk.wantForm("incremental")
	trial := disk.from(h.backup("restore --as trial/ shop/db", 1)[0])
	if !bytes.Equal(trial.bytes(), diskData) {
		t.Error("the backup lacks the new write or the old block")
	}
	wantProblem(true)

	t.Log("A write renews the segment with that block.")
	write(disk, diskData, at+block)
	wantIncomplete(disk, diskData)
	t.Log("No parent is known.")
	h.sh("zfs", "destroy", disk.dataset()+"#tarn-backup")
	write(disk, diskData, 8*mib)
	wantIncomplete(disk, diskData)
	disk.discard(at, block)
	disk.wantForm("full")
	wantProblem(false)

	t.Log("The disk is saved as an image.")
	h.configure("")
	write(image, imageData, 0)
	wantIncomplete(image, imageData)
	wantProblem(true)
}
