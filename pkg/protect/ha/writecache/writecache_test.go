package writecache

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDisable(t *testing.T) {
	const nvme = "nvme0/nvme0n1"
	for name, c := range map[string]struct {
		path           string
		disk           disk
		changed, saved bool
		err            error
	}{
		"SCSI":                   {"sda", disk{}, true, true, nil},
		"SCSI already off":       {"sda", disk{off: true}, false, false, nil},
		"SCSI after a reset":     {"sda", disk{attentions: 2}, true, true, nil},
		"SCSI keeps resetting":   {"sda", disk{attentions: 99}, false, false, errAttention},
		"SCSI short commands":    {"sda", disk{only6: true}, true, true, nil},
		"SCSI refuses to save":   {"sda", disk{refusesSave: true}, true, false, nil},
		"SCSI refuses":           {"sda", disk{refuses: true}, false, false, ErrOn},
		"SCSI ignores":           {"sda", disk{ignores: true}, false, false, ErrOn},
		"SCSI cannot flush":      {"sda", disk{flushFails: true}, false, false, ErrOn},
		"SCSI without a page":    {"sda", disk{noPage: true}, false, false, errNoPage},
		"virtio":                 {"vda", disk{}, true, false, nil},
		"virtio with late write": {"vda", disk{racingWrites: 3}, true, false, nil},
		"virtio ignores":         {"vda", disk{ignores: true}, false, false, ErrOn},
		"virtio cannot flush":    {"vda", disk{flushFails: true}, false, false, ErrOn},
		"NVMe":                   {nvme, disk{}, true, true, nil},
		"NVMe without a cache":   {nvme, disk{noCache: true}, false, false, nil},
		"NVMe refuses to save":   {nvme, disk{refusesSave: true}, true, false, nil},
		"NVMe ignores":           {nvme, disk{ignores: true}, false, false, ErrOn},
		"NVMe cannot flush":      {nvme, disk{flushFails: true}, false, false, ErrOn},
	} {
		t.Run(name, func(t *testing.T) {
			f, h := newFake(t, c.disk)
			changed, err := h.apply(c.path, disable)
			if changed != c.changed || f.saved != c.saved || !errors.Is(err, c.err) || errors.Is(err, ErrOn) != (c.err == ErrOn) {
				t.Fatalf("changed %t, saved %t, error %v", changed, f.saved, err)
			}
			if c.path == "sda" && (changed || c.err == ErrOn) && !f.flushes {
				t.Error("the kernel sends no flushes")
			}
			action := check
			if err == nil {
				action = disable
				if f.dirty {
					t.Error("data remains in the cache")
				}
			} else if !strings.Contains(err.Error(), c.path) {
				t.Errorf("%q does not name the disk", err)
			}
			f.changes = 0
			if changed, err := h.apply(c.path, action); changed || !errors.Is(err, c.err) || f.changes != 0 {
				t.Errorf("second call: changed %t, error %v, %d commands", changed, err, f.changes)
			}
		})
	}
}

func TestVirtioKeepsItsCacheWithoutASafeSwitch(t *testing.T) {
	for want, prepare := range map[string]func(*fake){
		"too busy":     func(f *fake) { f.write("vda/inflight", "0 1") },
		"fewer writes": func(f *fake) { f.racingWrites = 99 },
		"iostats":      func(f *fake) { f.write("vda/queue/iostats", "0") },
		"hypervisor":   func(f *fake) { must(t, os.Chmod(filepath.Join(f.root, "vda/cache_type"), 0o444)) },
	} {
		f, h := newFake(t, disk{})
		h.pauseTimeout = 0
		prepare(f)
		if _, err := h.apply("vda", disable); !errors.Is(err, ErrOn) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStacks(t *testing.T) {
	f, h := newFake(t, disk{})
	for _, dir := range []string{"loop0", "zd0", "bcache0", "md0/slaves", "md1/slaves", "md2/slaves", "dm-0/slaves", "s/nvme1n1", "s/nvme1", "s/nvme2", "empty/nvme3n1"} {
		must(t, os.MkdirAll(filepath.Join(f.root, dir), 0o755))
	}
	for upper, members := range map[string][]string{"md0": {"sda/sda1", "vda"}, "md1": {"loop0", "vda"}, "dm-0": {"md0"}} {
		for _, member := range members {
			must(t, os.Symlink("../../"+member, filepath.Join(f.root, upper, "slaves", filepath.Base(member))))
		}
	}
	for _, c := range [][3]string{
		{"dm-0", "linear", "[sda vda] <nil>"},
		{"dm-0", "linear writecache", "[] dm-0 is a dm-writecache"},
		{"md1", "", "[vda] loop0 is a kind"},
		{"md2", "", "[] cannot find a disk"},
		{"zd0", "", "[] zd0 is a kind"},
		{"bcache0", "", "[] bcache0 is a kind"},
		{"s/nvme1n1", "", "[nvme1 nvme2] <nil>"},
		{"empty/nvme3n1", "", "[] cannot find a controller"},
	} {
		f.table = strings.Fields(c[1])
		if got := fmt.Sprint(h.caches(filepath.Join(f.root, c[0]))); !strings.HasPrefix(got, c[2]) {
			t.Errorf("%s: got %q, want %q", c[0], got, c[2])
		}
	}
}

func TestHungDiskBlocksOneThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, ctx := t.TempDir(), t.Context()
		for _, want := range []string{"timeout", "earlier command"} {
			_, err := bounded(disk, 300*time.Millisecond, func() (bool, error) { <-ctx.Done(); return false, nil })
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestSenseFormats(t *testing.T) {
	for sense, want := range map[[32]byte]error{{0xf0, 0, 5}: errRefused, {0x72, 6, 0x29}: errAttention, {0x70, 0, 1}: nil} {
		if err := senseError(sense); !errors.Is(err, want) {
			t.Errorf("%x: got %v, want %v", sense, err, want)
		}
	}
}

func TestParserAcceptsOnlyWholePages(t *testing.T) {
	seed := rand.Int64()
	if value := os.Getenv("TARN_SEED"); value != "" {
		var err error
		seed, err = strconv.ParseInt(value, 10, 64)
		must(t, err)
	}
	t.Logf("repeat with TARN_SEED=%d", seed)
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	for range 2000 {
		page := []byte{8 | byte(r.IntN(2))<<7, byte(1 + r.IntN(40))}
		for range page[1] {
			page = append(page, byte(r.Uint32()))
		}
		headerBytes := 4 << r.IntN(2)
		data := response(headerBytes, 8*r.IntN(3), page)
		if got, err := parseCachingPage(append(data, 1, 2, 3), headerBytes); err != nil || !bytes.Equal(got, page) {
			t.Fatalf("%x: got %x, %v", data, got, err)
		}
		page[0] ^= 1 << r.IntN(7)
		for _, bad := range [][]byte{data[:r.IntN(len(data))], response(headerBytes, 0, page)} {
			if _, err := parseCachingPage(bad, headerBytes); err == nil {
				t.Fatalf("accepted %x", bad)
			}
		}
	}
}

func FuzzParseCachingPage(f *testing.F) {
	f.Add(response(header6Bytes, 0, []byte{8, 1, 4}))
	f.Add(response(header10Bytes, 8, []byte{0x88, 18, 19: 0}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, headerBytes := range []int{header6Bytes, header10Bytes} {
			page, err := parseCachingPage(data, headerBytes)
			if err == nil && (len(page) < 3 || page[0]&0x7f != 8 || !bytes.Contains(data[headerBytes:], page)) {
				t.Fatalf("got page %x", page)
			}
		}
	})
}
