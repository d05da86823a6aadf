package verify

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSpansCoverEachBlockOnce(t *testing.T) {
	for seed := range uint64(200) {
		random, set := rand.New(rand.NewPCG(seed, 0)), newBlockSet(256)
		var model [256]bool
		for range 20 {
			start, present := random.Int64N(256), random.IntN(2) == 0
			s := span{start, start + random.Int64N(30)}
			set.set(s, present)
			for block := s.start; block < min(s.end, 256); block++ {
				model[block] = present
			}
		}
		length := 1 + random.Int64N(50)
		for s := range set.spans(length, 1+random.Int64N(9)) {
			if s.end-s.start > length || !model[s.start] || !model[s.end-1] {
				t.Fatalf("seed %d: %v is too long", seed, s)
			}
			clear(model[s.start:s.end])
		}
		if model != [256]bool{} {
			t.Fatalf("seed %d: blocks are not covered", seed)
		}
	}
}

// Each transaction changes one block. The one that flushes a metaslab can bypass the log.
func TestLogSpaceMapsAreReplayed(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var model [2][8]bool
		var maps [2]string
		flushed, log := [2]int{random.IntN(40), random.IntN(40)}, ""
		for txg := 1; txg < 40; txg++ {
			vdev, block := random.IntN(2), random.IntN(8)
			kind, size := "A", int64(blockBytes)
			if model[vdev][block] = !model[vdev][block]; !model[vdev][block] {
				kind, size = "F", -size
			}
			entry := fmt.Sprintf("smp_alloc = %#x\n[123456] %s range: %x-0 size: 1000 vdev: %06d\n", uint64(size), kind, block*blockBytes, vdev)
			if txg < flushed[vdev] {
				maps[vdev] += entry
			}
			if txg != flushed[vdev]-1 {
				log += fmt.Sprintf("Log Spacemap object 9 txg %d\n%s", txg, entry)
			}
		}
		text := ""
		for vdev, entries := range maps {
			text += fmt.Sprintf("vdev %d\nmetaslab 0 offset 0\n%sunflushed txg=%d\n", vdev, entries, flushed[vdev])
		}
		u, err := parseUsage(strings.NewReader(text+log+"Dataset mos [META]\n"), int64(seed%2), 2, fakeBlocks)
		must(t, err)
		for block, want := range model[seed%2] {
			if u.mayHoldData(firstDataBlock+int64(block)) != want {
				t.Fatalf("seed %d: block %d is wrong", seed, block)
			}
		}
	}
}

func TestDoubtfulSpaceMapsAreRefused(t *testing.T) {
	for old, changed := range map[string]string{"Dataset mos": "", "F  range:": "F extent:", "0004000000-": "9004000000-", "0000001000-": "0000001200-", "Dataset": "vdev 1\nDataset"} {
		if u, err := parseUsage(strings.NewReader(strings.Replace(fakeMaps, old, changed, 1)), 0, 1, fakeBlocks); err == nil || u.known {
			t.Errorf("%q instead of %q was accepted", changed, old)
		}
	}
}

func TestForeignMetadataIsRefused(t *testing.T) {
	for _, field := range []int{0, magicField, bitmapField, bytesPerBitField} {
		header := metadata(2)
		header[field]++
		_, err := findBitmap(diskOf(append(make([]byte, 3*blockBytes), header...)))
		wantError(t, err, "metadata")
	}
}

func FuzzOutputOfTools(f *testing.F) {
	for _, text := range []string{fakeMaps, fakeShow, "  scan: " + cleanScrub, `{"time":"2030-01-01T00:00:00Z","result":"clean"}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if u, err := parseUsage(strings.NewReader(text), 0, 1, fakeBlocks); err == nil && !u.mayHoldData(paddingBlocks) {
			t.Error("a label counts as unused")
		}
		if devices, err := parseDevices(text, 1); err == nil && devices[0].disk == "" {
			t.Error("a device has no disk")
		}
		if r, _ := parseRecord([]byte(text)); r.Time.IsZero() != (r.Result == "") {
			t.Errorf("%+v is incomplete", r)
		}
		if parseScan(text).finished && !strings.Contains(text, "scrub repaired") {
			t.Error("the scrub counts as finished")
		}
	})
}

func FuzzMetadata(f *testing.F) {
	f.Add(metadata(2)[:100])
	f.Fuzz(func(t *testing.T, header []byte) {
		data := make([]byte, 4*blockBytes)
		copy(data[3*blockBytes:], header)
		if b, err := findBitmap(diskOf(data)); err == nil {
			_, err = b.marked(span{0, b.blocks + 1})
			must(t, err)
		}
	})
}
