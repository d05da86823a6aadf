package verify

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

const (
	fakeBlocks = 1 << 15
	// These blocks are in the first span of fakeMaps, and farBlock is in the second.
	usedBlock, freeBlock, logBlock = firstDataBlock, firstDataBlock + 1, firstDataBlock + 2
	farBlock                       = firstDataBlock + 0x4000

	fakeMaps = `	vdev          0
	metaslab      0   offset            0   spacemap     74   free    15.9M
  smp_alloc = 0x3000
	    [     0] ALLOC: txg 4 pass 1
	    [     1]    A  range: 0000000000-0000003000  size: 003000 vdev: 16777216 words: 1
	    [     2]    F  range: 0000001000-0000002000  size: 001000 vdev: 16777216 words: 1
	    [     3]    A  range: 0004000000-0004001000  size: 001000 vdev: 16777216 words: 1
Dataset mos [META], ID 0
	Block seqno 2, won't claim, DVA[0]=<0:2000:1000> [L0 ZIL intent log]
`
	fakeShow = `resource tank {
    net {
        verify-alg      	"crc32c";
    }
    _this_host {
        volume 0 {
            device			minor 0;
            disk			"/dev/sda";
            meta-disk			internal;
            disk {
`
	cleanScrub   = "scrub repaired 0B in 00:00:01 with 0 errors on Tue"
	healingScrub = "scrub repaired 4K in 00:00:01 with 0 errors on Tue"
	failedScrub  = "scrub repaired 0B in 1 days 00:00:01 with 2 errors on Tue"
)

// host simulates the active host with one DRBD device.
type host struct {
	Verifier
	exported, refuses                  bool
	connection, role, peerDisk         string
	show, connect, maps, stored        string
	scan, poolState, dataErrors, calls string
	// scrubs holds the results of the next scrubs. Later scrubs are clean.
	scrubs          []string
	differs, marked map[int64]bool
	bitmapWritten   time.Time
	// before holds functions by the start of a command line. Their error fails the command.
	before map[string]func() error
}

func newHost(t *testing.T) *host {
	h := &host{
		connection: connected, role: "Primary", peerDisk: "UpToDate", poolState: "ONLINE", dataErrors: "No known data errors",
		show: fakeShow, connect: "drbdsetup connect --verify-alg=crc32c", maps: fakeMaps,
		differs: map[int64]bool{}, marked: map[int64]bool{}, before: map[string]func() error{},
	}
	h.Verifier = Verifier{
		Pool: "tank", Self: "a", Peer: "b", Volumes: 1, Runner: h, Root: h, LockFile: t.TempDir() + "/lock",
		Progress: func(string) {}, open: func(string) (disk, error) { return fakeDisk{io.NewSectionReader(h, 0, (fakeBlocks+2)*blockBytes)}, nil },
	}
	return h
}

func (h *host) on(command string, change func()) {
	h.before[command] = func() error { change(); return nil }
}

func (h *host) failOnce(command string) {
	h.before[command] = func() error { delete(h.before, command); return errors.New("injected") }
}

func (h *host) Open(name string) (fs.File, error) {
	files := fstest.MapFS{"proc/drbd": {Data: fmt.Appendf(nil, "version: 8.4.11\n 0: cs:%s ro:%s/Secondary ds:UpToDate/%s C r-----\n ns:0 oos:%d\n",
		h.connection, h.role, h.peerDisk, 4*len(h.marked))}}
	if !h.exported {
		files["proc/spl/kstat/zfs/tank/state"] = &fstest.MapFile{}
	}
	return files.Open(name)
}

type fakeDisk struct{ *io.SectionReader }

func (fakeDisk) Close() error { return nil }

func diskOf(data []byte) disk {
	return fakeDisk{io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))}
}

// metadata returns a last block whose bitmap is the block before it.
func metadata(blocks uint64) []byte {
	p := make([]byte, blockBytes)
	binary.BigEndian.PutUint64(p, blocks*8)
	binary.BigEndian.PutUint32(p[magicField:], attachedMagic)
	binary.BigEndian.PutUint32(p[bitmapField:], 1<<32-8)
	binary.BigEndian.PutUint32(p[bytesPerBitField:], blockBytes)
	return p
}

func (h *host) ReadAt(p []byte, offset int64) (int, error) {
	if offset > fakeBlocks*blockBytes {
		return copy(p, metadata(fakeBlocks)), nil
	}
	for block := range h.marked {
		blockSet(p).set(span{block, block + 1}, time.Now().After(h.bitmapWritten))
	}
	return len(p), nil
}

func (h *host) Run(ctx context.Context, c run.Cmd) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	line := c.Tool + " " + strings.Join(c.Args, " ")
	h.calls += line + "\n"
	for prefix, hook := range h.before {
		if strings.HasPrefix(line, prefix) {
			if err := hook(); err != nil {
				return nil, err
			}
		}
	}
	return h.simulate(c, line)
}

func (h *host) simulate(c run.Cmd, line string) (out []byte, err error) {
	switch c.Tool + " " + c.Args[0] {
	case "zfs get":
		out = []byte(h.stored)
	case "zfs set":
		_, h.stored, _ = strings.Cut(c.Args[1], "=")
	case "zpool status":
		out = fmt.Appendf(nil, " state: %s\n  scan: %s\nerrors: %s\n", h.poolState, h.scan, h.dataErrors)
		h.scan = strings.Replace(h.scan, "scrub in progress", cleanScrub, 1)
	case "zpool scrub":
		if h.scan = "scrub in progress"; len(h.scrubs) > 0 {
			h.scan, h.scrubs = h.scrubs[0], h.scrubs[1:]
		}
	case "zdb -e":
		_, err = c.OutputFile.WriteString(h.maps)
	case "drbdsetup show":
		out = []byte(h.show)
	case "drbdsetup verify":
		var start, stop int64
		_, err = fmt.Sscanf(line, "drbdsetup verify 0 --start=%ds --stop=%ds", &start, &stop)
		for block := range h.differs {
			if start <= block*8 && block*8 <= stop {
				h.marked[block], h.bitmapWritten = true, time.Now().Add(time.Second)
			}
		}
	case "drbdadm --dry-run":
		out = []byte(h.connect)
	case "drbdadm disconnect":
		h.connection, h.peerDisk = standAlone, "Outdated"
	case "drbdadm connect":
		if h.refuses {
			break
		}
		h.connection, h.peerDisk = connected, "UpToDate"
		for block := range h.marked {
			delete(h.differs, block)
		}
		clear(h.marked)
	}
	return out, err
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// wantError expects no error if the text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}
