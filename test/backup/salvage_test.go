//go:build guest && long

package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// backUpAndRot backs up new data, and then changes some bytes of one of its pieces.
func (c *claim) backUpAndRot(write func()) {
	before := c.target.packs()
	write()
	c.backup("run shop/"+c.name, 1)
	packs := slices.DeleteFunc(c.target.packs(), func(pack string) bool { return slices.Contains(before, pack) })
	info, err := os.Stat(packs[0])
	check(c, err, writeAt(packs[0], info.Size()/4, random(16)))
}

// failing runs a command below `tarn backup` that must exit with 1, and returns its only backup.
func (h *host) failing(command, pattern string) backup.Row {
	h.Helper()
	out, err := h.try("backup " + command + " --json")
	h.wantError(err, pattern)
	var r backup.Result
	check(h, json.Unmarshal([]byte(out), &r))
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 || len(r.Backups) != 1 {
		h.Fatalf("got %v with %+v", err, r)
	}
	return r.Backups[0]
}

func (c *claim) bytes() []byte {
	data, err := os.ReadFile(c.file())
	check(c, err)
	return data
}

// wantAround checks that a disk or a file has the data, except for zeros in one range of at most maxBytes.
func (c *claim) wantAround(data []byte, ranges []string, maxBytes int) (first, last int) {
	c.Helper()
	if len(ranges) != 1 {
		c.Fatalf("got the ranges %q, want one", ranges)
	}
	_, err := fmt.Sscanf(ranges[0], "bytes %d to %d", &first, &last)
	check(c, err)
	want := slices.Clone(data)
	clear(want[first : last+1])
	if last-first >= maxBytes || !bytes.Equal(c.bytes(), want) {
		c.Errorf("%s differs outside %s, or that range is too large", c.name, ranges[0])
	}
	return first, last
}

func TestSalvage(t *testing.T) {
	t.Run("LargeFile", salvageALargeFile)
	h := newHost(t, newStore(t), "kms")
	files, image := h.create("data", "nfs", 8*mib, "encryption=on"), h.create("image", "block", 10*mib)
	check(t, writeAt(files.path()+"/kept", 0, random(999)))
	kept := h.content(files.path() + "/kept")
	h.backup("run", 2)
	files.backUpAndRot(func() { files.change() })
	image.backUpAndRot(func() { check(t, writeAt(image.path(), 0, random(9*mib))) })
	h.configure(withSegments)
	disk := h.create("db", "block", 9*mib, "thin=false")
	disk.wantForm("full")
	disk.backUpAndRot(func() {
		check(t, writeAt(disk.path(), 0, random(changeBytes)), writeAt(disk.path(), 4*mib, random(changeBytes)))
	})
	imageData, diskData := image.bytes(), disk.bytes()
	for _, c := range []*claim{files, image, disk} {
		c.remove()
	}

	t.Log("The first salvage has to verify the repository.")
	h.refuses("backup restore shop/image --as trial/", "tarn backup verify")
	row := h.failing("restore shop/image --as trial/ --salvage", `without bytes \d+ to \d+ \(lost in the repository\)`)
	image.from(row).wantAround(imageData, row.Lost.Files, 8*mib)

	t.Log("The manual's further steps keep what is left.")
	h.refuses("backup verify", "--salvage")
	h.wantText(h.tarn("backup forget --damaged --yes --json"), "--salvage")
	row = h.failing("restore shop/db --salvage", "lost in the repository")
	disk.wantAround(diskData, row.Lost.Files, 4*mib)
	row = h.failing("restore shop/data --salvage", `without /file \(lost in the repository\)`)
	h.wantContent(files.path()+"/kept", kept)
	if _, err := os.Stat(files.file()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the damaged file gives %v", err)
	}
	files.wantProperty("tarn:missing", row.Lost.String())
	files.wantProperty("encryption", "aes-256-gcm")
	h.wantClean()

	t.Log("Once each is named, the space is freed.")
	for _, b := range slices.CompactFunc(slices.DeleteFunc(h.rows("list"), func(b backup.Row) bool { return !b.Damaged }), func(a, b backup.Row) bool { return a.UUID == b.UUID }) {
		h.tarn("backup forget --damaged --yes " + b.UUID)
	}
	h.tarn("backup verify")
}

func salvageALargeFile(t *testing.T) {
	h := newHost(t, newStore(t))
	c, data := h.create("data", "nfs", 32*mib), random(9*mib)
	c.backUpAndRot(func() { check(t, writeAt(c.file(), 0, data), os.Chown(c.file(), 70, 71)) })
	c.remove()
	row := h.failing("restore shop/data --salvage", `without /file, bytes \d+ to \d+ \(lost in the repository\)`)
	c.wantAround(data, []string{strings.TrimPrefix(row.Lost.String(), "/file, ")}, 8*mib)
	h.wantText(h.content(c.path()), "-rw-r--r-- 70:71")
	h.wantClean()
}

// restic's cache would hide the loss.
func TestFetchAfterALostDirectory(t *testing.T) {
	h := newHost(t, newStore(t))
	c := h.create("data", "nfs", 8*mib)
	check(t, os.MkdirAll(c.path()+"/a/b", 0o755), os.WriteFile(c.path()+"/a/b/empty", nil, 0o644))
	h.backup("run", 1)
	earlier, err := filepath.Glob(h.target.dir + "/data/*/*")
	check(t, err)
	for _, name := range []string{"a/0", "a/c", "a/d", "e"} {
		check(t, writeAt(c.path()+"/"+name, 0, random(9)))
	}
	h.backup("run", 1)
	h.tarn("files get shop/data /")
	caches := strings.Fields(h.sh("find", h.daemon.Dir, "-path", "*/restic/offsite/*", "-name", "data", "-type", "d"))
	for _, path := range slices.Concat(earlier, caches) {
		check(t, os.RemoveAll(path))
	}
	h.refuses("files get shop/data /", "tarn backup verify")
	h.refuses("files list shop/data --recursive", "tarn backup verify")
	h.refuses("backup restore shop/data --as trial/", "tarn backup verify")
	row := h.failing("restore shop/data --as trial/ --salvage", `without /a/b \(lost in the repository\)`)
	h.wantContent(c.from(row).path()+"/e", h.content(c.path()+"/e"))
}
