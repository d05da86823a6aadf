//go:build restic && long

package restic

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// These tests need the process to themselves, and run outside a guest, whose slow processor would hide the latency.

func TestCostOfLatency(t *testing.T) {
	const size, latency, rounds = 96 << 20, 100 * time.Millisecond, 3
	d, ctx := newThinDisk(t, size), t.Context()
	for offset := int64(0); offset < size; offset += segment.Bytes {
		must(d.file.WriteAt(random(segment.Bytes), offset))
		d.write(offset)
	}
	image, segments := must(d.SaveImage(ctx, d.file, size, nil, nil)).ID, must(d.saveFrom("")).ID
	d.serve("restic").fault.Store(new(func(*http.Request) (int, bool) {
		time.Sleep(latency)
		return 0, false
	}))
	seconds := map[string][]float64{}
	for range rounds {
		for name, restore := range map[string]func() error{
			"image": func() error { return d.ReadImage(ctx, image, size, io.Discard) },
			"one process": func() error {
				return errOf(d.read(ctx, func(*output) error { return nil }, dumpOf(segments, segment.Root, func(io.Reader) error { return nil })))
			},
			"shards": func() error { return d.ReadSegments(ctx, d.stored(segments), discard) },
		} {
			began := time.Now()
			ok(t, restore())
			seconds[name] = append(seconds[name], time.Since(began).Seconds())
		}
	}
	ratio := func(name string) float64 { return slices.Min(seconds[name]) / slices.Min(seconds["image"]) }
	if t.Logf("seconds: %.1f %.1f %.1f; one process %.2f, shards %.2f", seconds["image"], seconds["one process"], seconds["shards"], ratio("one process"), ratio("shards")); ratio("shards") > 1.3 {
		t.Error("want at most 1.3 for shards")
	}
}

// standIn lists a parent and walks the tree like restic, which would have to read 390 GiB to make that parent.
const standIn = `#!/bin/bash
set -eo pipefail
case $1 in
version) echo restic 0.18.1 ;;
ls) cat "$0.json" ;;
backup)
  cat disk/0/0000000000000000/0000000000000000 >/dev/null
  find disk -type f -printf '%s\n' | awk '{ bytes += $1 } END {
    printf "{\"message_type\":\"summary\",\"snapshot_id\":\"%064d\",\"total_files_processed\":%d,\"total_bytes_processed\":%.0f}\n", 0, NR, bytes }' ;;
esac
`

func peakKiB() (kib int) {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/self/status"))), "VmHWM:")
	must(fmt.Sscan(rest, &kib))
	return kib
}

func TestCostOfManySegments(t *testing.T) {
	const count = 100_000
	d, program := newThinDisk(t, count*segment.Bytes), t.TempDir()+"/restic"
	debug.FreeOSMemory()
	ok(t, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
	before, full := peakKiB(), segment.NewUpdate(segment.Layout{}, d.layout.DiskBytes, 1)
	full.Write(0, d.layout.DiskBytes)
	d.layout = must(full.Layout(t.Context(), d.file))

	file := must(os.Create(program + ".json"))
	listing := bufio.NewWriter(file)
	for _, s := range d.layout.Segments {
		fmt.Fprintf(listing, `{"type":"file","path":%q,"size":%d,"mtime":"2000-01-01T00:00:00Z"}`+"\n", segment.Path(s.Offset), segment.Bytes)
	}
	ok(t, errors.Join(listing.Flush(), file.Close(), os.WriteFile(program, []byte(standIn), 0o700)))
	d.config.Program = Find(program)
	parent := strings.Repeat("0", 64)
	d.layout = must(d.ListSegments(t.Context(), d.stored(parent)))
	d.write(0)
	equal(t, must(d.saveFrom(parent)).ReadBytes, segment.Bytes)
	if t.Logf("%d segments raise the peak from %d to %d KiB", count, before, peakKiB()); peakKiB()-before > 48<<10 {
		t.Error("want at most 48 MiB more")
	}
}
