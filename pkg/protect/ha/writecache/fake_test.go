package writecache

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// disk models a device on any bus. A write arrives just before each SCSI or NVMe switch.
type disk struct {
	off, saved, dirty, flushes                 bool
	ignores, refuses, refusesSave, flushFails  bool
	noPage, only6, noCache                     bool
	attentions, racingWrites, sectors, changes int
}

// fake is a kernel with a sysfs in a temporary directory. All its devices lead to one disk.
type fake struct {
	disk
	t     *testing.T
	root  string
	table []string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFake(t *testing.T, d disk) (*fake, host) {
	f := &fake{disk: d, t: t, root: t.TempDir()}
	f.dirty = !d.off && !d.noCache
	for file, value := range map[string]string{
		"sda/device/scsi_disk/0:0:0:0/cache_type": writeThrough, "sda/sda1/partition": "1",
		"vda/cache_type": writeBack, "vda/queue/iostats": "1", "vda/inflight": "0 0", "vda/stat": "0 0 0 0 0 0 0",
		"nvme0/nvme0n1/nsid": "1",
	} {
		f.write(file, value)
	}
	return f, host{f, time.Minute}
}

func (f *fake) write(file, value string) {
	path := filepath.Join(f.root, file)
	must(f.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(f.t, os.WriteFile(path, []byte(value+"\n"), 0o644))
}

func (f *fake) sysfsDir(disk string) (string, error) { return filepath.Join(f.root, disk), nil }

func (f *fake) targets(string) ([]string, error) { return f.table, nil }

func (f *fake) store(_, value string) error {
	f.changes++
	if strings.HasPrefix(value, "temporary ") {
		f.flushes = strings.Contains(value, writeBack)
		return nil
	}
	if value == writeThrough && f.racingWrites > 0 {
		f.racingWrites, f.sectors, f.dirty = f.racingWrites-1, f.sectors+8, true
		f.write("vda/stat", fmt.Sprint("0 0 0 0 0 0 ", f.sectors))
	}
	if !f.ignores {
		f.off = value == writeThrough
		f.write("vda/cache_type", value)
	}
	return nil
}

func (f *fake) sync(string) error {
	if f.off {
		return nil
	}
	return f.flush()
}

func (f *fake) flush() error {
	f.changes++
	if f.flushFails {
		return unix.EIO
	}
	f.dirty = false
	return nil
}

func (f *fake) set(off, save bool) error {
	f.changes++
	if f.refuses || save && f.refusesSave {
		return errRefused
	}
	if !f.ignores {
		f.off, f.saved, f.dirty = off, save, true
	}
	return nil
}

func (f *fake) scsi(_ string, cdb, data []byte) (int, error) {
	headerBytes := len(cdb) - 2
	switch {
	case f.attentions > 0:
		f.attentions--
		return 0, errAttention
	case cdb[0] == synchronizeCache:
		return 0, f.flush()
	case f.only6 && len(cdb) != 6:
		return 0, errRefused
	case cdb[0] == modeSelect6 || cdb[0] == modeSelect10:
		if page := data[headerBytes:]; page[0] == 8 && page[2]&^4 == 0x10 {
			return 0, f.set(page[2]&4 == 0, cdb[1]&1 != 0)
		}
		return 0, errRefused
	}
	page := []byte{0x88, 18, 0x14, 19: 0}
	if f.off {
		page[2] = 0x10
	}
	if f.noPage {
		page = nil
	}
	return copy(data, response(headerBytes, 0, page)), nil
}

func response(headerBytes, descriptorBytes int, page []byte) []byte {
	data := append(make([]byte, headerBytes+descriptorBytes), page...)
	data[headerBytes/4-1], data[headerBytes-1] = byte(len(data)-headerBytes/4), byte(descriptorBytes)
	return data
}

func (f *fake) nvme(_ string, c nvmeCommand, data []byte) (uint32, error) {
	switch {
	case c.opcode == nvmeIdentify && f.noCache:
		data[525] = 6
	case c.opcode == nvmeIdentify:
		data[525] = 7
	case f.noCache:
		return 0, errRefused
	case c.opcode == nvmeFlush:
		return 0, f.flush()
	case c.opcode == nvmeSetFeatures:
		return 0, f.set(true, c.dword10>>31 != 0)
	case !f.off:
		return 1, nil
	}
	return 0, nil
}
