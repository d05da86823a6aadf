//go:build guest

package zfs_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// mappedChanges writes to files through mmap. ZFS stores each of these in its own way.
var mappedChanges = map[string]func(content []byte){
	"one byte":        func(content []byte) { content[len(content)-1]++ },
	"all zeros":       func(content []byte) { clear(content) },
	"zeros at first":  func(content []byte) { clear(content[:min(len(content), 4096)]) },
	"zeros at last":   func(content []byte) { clear(content[(len(content)-1)/4096*4096:]) },
	"embedded blocks": func(content []byte) { copy(content, bytes.Repeat([]byte{7}, len(content))) },
}

// otherChanges leave the content as it is. The large attribute needs a spill block.
var otherChanges = map[string]func(file string) error{
	"nothing": func(string) error { return nil },
	"mode":    func(file string) error { return os.Chmod(file, 0o400) },
	"link":    func(file string) error { return os.Link(file, file+" too") },
	"attribute": func(file string) error {
		return unix.Setxattr(file, "user.large", bytes.Repeat([]byte("tarn"), 500), 0)
	},
}

func (w *world) changeMapped(file string, size int, change func([]byte)) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	w.must(err)
	content, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	w.must(err, f.Close())
	change(content)
	w.must(unix.Msync(content, unix.MS_SYNC), unix.Munmap(content))
}

func (w *world) guidOf(snapshot string) uint64 {
	guid, err := strconv.ParseUint(strings.TrimSpace(realhost.Sh(w.T, "zfs", "get", "-Hpo", "value", "guid", snapshot)), 10, 64)
	w.must(err)
	return guid
}

// wantChangedObjects changes each size of file in each way, and requires that ZFS reports exactly those with other content.
func (w *world) wantChangedObjects(dataset, dir string, isRaw bool) {
	var changes []func()
	hasOtherContent, dice := map[string]bool{}, rand.NewChaCha8([32]byte{})
	create := func(how string, size int) string {
		file, content := fmt.Sprint(dir, "/", how, " ", size), make([]byte, size)
		_, err := dice.Read(content)
		w.must(err, os.WriteFile(file, content, 0o600))
		return file
	}
	for _, size := range []int{100, 4096, 10_000} {
		for how, change := range mappedChanges {
			file := create(how, size)
			hasOtherContent[file], changes = true, append(changes, func() { w.changeMapped(file, size, change) })
		}
		for how, change := range otherChanges {
			file := create(how, size)
			hasOtherContent[file], changes = false, append(changes, func() { w.must(change(file)) })
		}
	}
	deleted := create("deleted", 1)
	w.must(w.admin.TakeSnapshot(dataset+"@a"), w.admin.Bookmark(dataset+"@a", "mark"))
	guids := sendstream.GUIDs{From: w.guidOf(dataset + "@a")}
	w.must(command("zfs", "destroy", dataset+"@a"), os.Remove(deleted))
	for _, change := range changes {
		change()
	}
	w.must(w.admin.TakeSnapshot(dataset + "@b"))
	guids.To = w.guidOf(dataset + "@b")

	objects, err := newClient(w.T).ChangedObjects(w.Context(), zfs.SendSpec{From: dataset + "#mark", Snapshot: dataset + "@b", IsRaw: isRaw}, guids)
	w.must(err)
	for file, want := range hasOtherContent {
		var s unix.Stat_t
		w.must(unix.Stat(file, &s))
		if got := slices.Contains(objects, s.Ino); got != want {
			w.Errorf("%s is reported: got %t, want %t", file, got, want)
		}
	}
}

func TestGuestChangedObjectsAreTheFilesWithOtherContent(t *testing.T) {
	w := guestWorld(t)
	for _, setting := range []zfs.Setting{{Name: "recordsize", Value: "4K"}, {Name: "compression", Value: "lz4"}, {Name: "xattr", Value: "sa"}} {
		w.must(w.admin.Put(w.parent, setting.Name, setting.Value))
	}
	w.must(w.admin.Make(w.at("plain")), w.admin.MakeEncrypted(w.at("encrypted")))
	for _, name := range []string{"plain", "encrypted"} {
		w.must(guestAdmin{t}.in(w.at(name), func(dir string) error {
			w.wantChangedObjects(w.at(name), dir, name == "encrypted")
			return nil
		}))
	}
}
